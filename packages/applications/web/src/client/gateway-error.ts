import type { ErrorKind } from '@troupe/protocol';
import type { Failure } from '../contract.ts';

/** The error of a call or a stream. It has the `code` and `kind` of the server's error. */
export class GatewayError extends Error {
  override readonly name: string = 'GatewayError';
  /** Identifies the error, such as `TROUPE_WEB_FORBIDDEN`. */
  readonly code: string;
  /** How a caller can react. It is `outcome-unknown` if any attempt of the call may have taken effect. */
  readonly kind: ErrorKind;
  /** The data of a `Refusal`, the `issues` of an invalid input, or the `requestId` of a call with an unknown outcome. */
  readonly data: Readonly<Record<string, unknown>>;

  /** @internal */
  constructor({ code, kind, message, data = {}, cause }: Failure & { readonly cause?: unknown }) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    this.kind = kind;
    this.data = data;
  }
}

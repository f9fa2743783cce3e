import { plainError } from '@troupe/actors';
import { type ErrorCode, isTroupeError } from '@troupe/protocol';

/** The error codes of this package, each with its cause and remedy. */
export const INSPECTOR_ERRORS = {
  TROUPE_INSPECTOR_LISTEN:
    'The inspector cannot listen on this host and port. Choose another port, or omit the option to get a free one.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** A request that the inspector rejects, with its HTTP status. */
export class RequestError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** An HTTP status and a JSON text. Nodes and processes exchange answers in this form. */
export type Reply = readonly [status: number, json: string];

/** Returns the status and the message that report an error. */
export function describeFailure(error: unknown): readonly [status: number, message: string] {
  if (error instanceof RequestError) return [error.status, error.message];
  return [isTroupeError(error) && error.kind === 'invalid' ? 400 : 503, plainError(error).message];
}

/** Runs `work`, and resolves with its result or its error as a reply. */
export async function toReply(
  work: () => unknown,
  replacer?: (key: string, value: unknown) => unknown,
): Promise<Reply> {
  try {
    return [200, JSON.stringify((await work()) ?? null, replacer)];
  } catch (thrown) {
    const [status, error] = describeFailure(thrown);
    return [status, JSON.stringify({ error }, replacer)];
  }
}

/** Returns the result in a reply. @throws RequestError if the reply reports an error or is malformed. */
export function fromReply<T>(reply: unknown): T {
  const [status, json] = Array.isArray(reply) ? reply : [];
  let value: unknown;
  try {
    if (status !== 200 && !(Number.isInteger(status) && status >= 400 && status < 600)) throw new RangeError();
    value = JSON.parse(json);
  } catch {
    throw new RequestError(502, 'The answer is malformed. The process may run another version of Troupe.');
  }
  if (status === 200) return value as T;
  throw new RequestError(status, String((value as { error?: unknown } | null)?.error));
}

/** Sends one request to a member's actor, and classifies the result. */
import type { AskOptions } from '@troupe/actors';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import type { ClientHost } from './client-host.ts';

/** What the transport knows about one request. */
export type Outcome<Reply> =
  | { readonly kind: 'replied'; readonly reply: Reply }
  /** The member never saw the request. */
  | { readonly kind: 'unreached'; readonly error: unknown }
  /** The request may have taken effect, or may still. */
  | { readonly kind: 'unknown'; readonly error: unknown };

const UNDELIVERED = new Set(['TROUPE_MAILBOX_FULL', 'TROUPE_REFUSED', 'TROUPE_DEAD_REF']);
/** The kinds of requests that change nothing. */
const READS = new Set<unknown>(['read', 'status']);

/**
 * Asks a member. Never rejects. A request may serve many callers, so it does not inherit the deadline of the message
 * that an actor is handling.
 */
export async function askMember<Request, Reply>(
  host: Pick<ClientHost, 'detached'>,
  member: { readonly ask: { request(request: Request, options: AskOptions): Promise<Reply> } },
  request: Request,
  options: AskOptions,
): Promise<Outcome<Reply>> {
  try {
    return { kind: 'replied', reply: await host.detached(() => member.ask.request(request, options)) };
  } catch (error) {
    if (READS.has((request as { readonly kind?: unknown }).kind)) markAsRead(error);
    return { kind: isUndelivered(error) ? 'unreached' : 'unknown', error: unwrapRejection(error) };
  }
}

/** Changes the kind of an ask's timeout from `outcome-unknown` to `timeout`, because its request changes nothing. */
export function markAsRead(error: unknown): void {
  if (isTroupeError(error, 'TROUPE_ASK_TIMEOUT')) error.kind = 'timeout';
}

/** Whether an ask that failed with this error never reached a handler. */
export function isUndelivered(error: unknown): boolean {
  return isTroupeError(error) && UNDELIVERED.has(error.code);
}

/** Whether the request or its reply could not be encoded, in which case another member would not help. */
export function isUnsendable(error: unknown): error is TroupeError {
  return isTroupeError(error, 'TROUPE_VALUE_REFUSED') || isTroupeError(error, 'TROUPE_FRAME_TOO_LARGE');
}

/** A member that could not start rejects each ask with TROUPE_REFUSED. Returns the error that stopped it from starting. */
export function unwrapRejection(error: unknown): unknown {
  if (!isTroupeError(error, 'TROUPE_REFUSED') || typeof error.data['code'] !== 'string') return error;
  const { code, ...data } = error.data;
  return new TroupeError(code as `TROUPE_${string}`, error.message, { data, cause: error });
}

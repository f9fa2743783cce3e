/**
 * Lengthens a member's election timeout while large commands delay the leader's heartbeats. Otherwise each leader is
 * deposed while it sends the command, and its successor starts to send it again.
 *
 * Only a large message that proves a timeout to be too short starts a backoff. A crash does not, so failover stays fast.
 * A commit does not end it, because small commands commit between the failed attempts. All times are in ticks.
 */

/** A smaller message is not blamed for a timeout. @units bytes */
const LARGE_BYTES = 4_096;
const FACTOR_MAX = 64;
/** The backoff ends when the normal timeout has been long enough for this long. @units normal timeouts */
const DURATION = 512;

/** @internal A lengthened election timeout. */
export interface ElectionBackoff {
  readonly factor: number;
  readonly until: number;
  /** The term or ballot that last doubled the factor. */
  readonly term: number;
}

/** A message, or a leader's unacknowledged messages, that a member has waited for. */
export interface Delay {
  /** The term or ballot in which it was sent. */
  readonly term: number;
  readonly bytes: number;
  /** The wait in ticks. It is infinite if the term has ended in the meantime. */
  readonly waited: number;
}

/** Returns the election timeout that applies now. */
export function backedOffTimeout(backoff: ElectionBackoff | undefined, now: number, normal: number): number {
  return backoff === undefined || now >= backoff.until ? normal : backoff.factor * normal;
}

/** Returns the backoff after a delay. The timeout doubles once for each term in which a large message outlasted it. */
export function backoffAfter(
  backoff: ElectionBackoff | undefined,
  now: number,
  normal: number,
  { term, bytes, waited }: Delay,
): ElectionBackoff | undefined {
  const current = backoff !== undefined && now < backoff.until ? backoff : undefined;
  const factor = current?.factor ?? 1;
  const until = now + DURATION * normal;
  if (bytes >= LARGE_BYTES && waited > factor * normal && term !== current?.term)
    return { factor: Math.min(2 * factor, FACTOR_MAX), until, term };
  return current !== undefined && waited > normal ? { ...current, until } : current;
}

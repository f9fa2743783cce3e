/**
 * Decides when to resend a large message, such as a chunk. On a slow link a fixed interval queues copies behind the
 * first one, which delays the next message and causes more copies.
 *
 * @paper Karn, Partridge: Improving round-trip time estimates in reliable transport protocols (1987)
 */

/** The longest wait, as a multiple of the shortest. */
const BACKOFF_MAX = 32;

/** @internal The timeout of one outstanding message. Its times are in ticks. */
export interface Retransmission {
  sentAt: number;
  timeout: number;
  isRepeated: boolean;
}

/**
 * Starts the timeout of a message that is sent now.
 *
 * @param answered the timeout of the previous message, if its answer has just arrived
 */
export function startRetransmission(now: number, timeoutMin: number, answered?: Retransmission | null): Retransmission {
  // The answer to a repeated message may belong to any copy, so it gives no round-trip time.
  const estimate = answered == null ? 0 : answered.isRepeated ? answered.timeout : 2 * (now - answered.sentAt);
  const timeout = Math.min(Math.max(timeoutMin, estimate), BACKOFF_MAX * timeoutMin);
  return { sentAt: now, timeout, isRepeated: false };
}

/** Returns whether the message must be resent now. If so, the next timeout is twice as long. */
export function takeRetransmission(pending: Retransmission, now: number, timeoutMin: number): boolean {
  if (now - pending.sentAt < pending.timeout) return false;
  pending.sentAt = now;
  pending.timeout = Math.min(2 * pending.timeout, BACKOFF_MAX * timeoutMin);
  pending.isRepeated = true;
  return true;
}

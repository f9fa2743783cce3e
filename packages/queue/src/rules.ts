/** The decisions on which the guarantees of queues rest. Each injected bug of the simulation replaces one. */

export interface Rules {
  /** Whether a deduplication id that is remembered until `expiresAt` still counts. */
  remembersId(expiresAt: number, now: number): boolean;
  /** Whether a producer must wait. */
  isFull(depth: number, maxDepth: number): boolean;
  /** Whether the next message with the same ordering key may start when an attempt has failed. */
  unblocksKey(isDeadLetter: boolean): boolean;
  /** Whether a delivery that counts until `until` still uses up the rate limit. */
  countsDelivery(until: number, now: number): boolean;
  /** The number of attempts of a message that a consumer has returned unfinished. */
  attemptsAfterRelease(attempts: number): number;
  /** The chain of its ordering key that a requeued dead letter joins. */
  chainOfRequeued<C>(stored: C | undefined): C | undefined;
  /** Whether a lane gives out messages. */
  delivers(isPaused: boolean): boolean;
  /** Whether a consumer may forget the outcomes that it has sent. */
  forgetsOutcomes(isConfirmed: boolean): boolean;
}

export const RULES: Rules = {
  remembersId: (expiresAt, now) => now < expiresAt,
  isFull: (depth, maxDepth) => depth >= maxDepth,
  unblocksKey: (isDeadLetter) => isDeadLetter,
  countsDelivery: (until, now) => until > now,
  attemptsAfterRelease: (attempts) => attempts,
  chainOfRequeued: (stored) => stored,
  delivers: (isPaused) => !isPaused,
  forgetsOutcomes: (isConfirmed) => isConfirmed,
};

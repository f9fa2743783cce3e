/** The safety decisions of the client. An injected bug replaces one of them. */

/** The decisions that `Lease` and `quorumBackend` delegate. */
export interface LockRules {
  /** Returns the time from which a lease is counted. */
  leaseStart(sentAt: number, receivedAt: number): number;
  /** Whether a grant may be handed to the caller. */
  isUsable(now: number, validUntil: number): boolean;
  /** Returns the delay after which the holder is notified of the expiry. */
  expiryDelay(now: number, validUntil: number): number;
  /** Whether an attempt that did not reach a majority is released. */
  releasesMinority(): boolean;
  /** Whether a majority must store the token before the grant, given the tokens that the servers returned. */
  mustStoreToken(tokens: readonly number[]): boolean;
}

/** The correct decisions. */
export const LOCK_RULES: LockRules = {
  // The server starts the lease at an unknown time between the two.
  leaseStart: (sentAt) => sentAt,
  isUsable: (now, validUntil) => now < validUntil,
  expiryDelay: (now, validUntil) => validUntil - now,
  releasesMinority: () => true,
  mustStoreToken: (tokens) => tokens.some((token) => token !== tokens[0]),
};

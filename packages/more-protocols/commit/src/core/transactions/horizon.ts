/**
 * The set of finished transactions, in compact form. A participant must remember an aborted transaction for as long as
 * a late `prepare` could reopen it. The horizon replaces those records, and so bounds the participant's log.
 */

/** The number of a transaction in its decision log, starting at 1. */
export type TransactionId = number;

/** @internal Every transaction below `next` is finished at all its participants, except those in `open`. */
export interface Horizon {
  readonly next: TransactionId;
  readonly open: ReadonlySet<TransactionId>;
}

export const FIRST_HORIZON: Horizon = { next: 1, open: new Set() };

export const isFinished = ({ next, open }: Horizon, id: TransactionId): boolean => id < next && !open.has(id);

/** Returns the union of two horizons, which may arrive in any order. */
export function merged(one: Horizon, other: Horizon): Horizon {
  const [older, newer] = one.next <= other.next ? [one, other] : [other, one];
  return { next: newer.next, open: new Set([...newer.open].filter((id) => !isFinished(older, id))) };
}

/** Deletes the records of finished transactions. */
export function dropFinished(records: Map<TransactionId, unknown>, horizon: Horizon): void {
  for (const id of records.keys()) if (isFinished(horizon, id)) records.delete(id);
}

/** Identifies a horizon among those of one log. For a given `next`, the open set only shrinks. */
export const versionOf = ({ next, open }: Horizon): string => `${next}/${open.size}`;

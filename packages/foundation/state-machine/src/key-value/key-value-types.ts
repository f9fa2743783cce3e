/** The commands, queries, results and answers of the key-value machine. */
import type { Ticks } from '@troupe/protocol';

/** A command of the key-value machine. */
export type KeyValueCommand =
  /**
   * With a lease, the key is deleted when the lease ends. Without one, the key is detached from any lease that it had.
   */
  | { readonly kind: 'put'; readonly key: string; readonly value: unknown; readonly lease?: number | undefined }
  | { readonly kind: 'delete'; readonly key: string }
  /** Writes the key only if it is as expected. */
  | {
      readonly kind: 'compare-and-set';
      readonly key: string;
      readonly expected: Expectation;
      readonly value: unknown;
      readonly lease?: number | undefined;
    }
  | { readonly kind: 'compare-and-delete'; readonly key: string; readonly expected: Expectation }
  /** Grants a lease, which ends when log time is more than `ticks` past its grant or last renewal. Ids start at 1. */
  | { readonly kind: 'grant-lease'; readonly ticks: Ticks }
  | { readonly kind: 'renew-lease'; readonly lease: number }
  /** Ends a lease and deletes its keys. */
  | { readonly kind: 'revoke-lease'; readonly lease: number }
  /** Only advances log time, so that expired leases end. */
  | { readonly kind: 'pass-time' };

/**
 * The condition of a compare-and-set. Revision 0 means that the key does not exist. The comparison of values ignores
 * the order of keys, and which objects are shared.
 */
export type Expectation = { readonly revision: number } | { readonly value: unknown };

/** The result of a `KeyValueCommand`. */
export type KeyValueResult =
  | { readonly kind: 'put'; readonly revision: number }
  /** `revision` is null if the key did not exist. */
  | { readonly kind: 'deleted'; readonly revision: number | null }
  /** `revision` is that of the change, or null if the key was not as expected. `found` is the previous entry. */
  | { readonly kind: 'compared'; readonly revision: number | null; readonly found: KeyValueEntry | null }
  | { readonly kind: 'lease-granted'; readonly lease: number; readonly expiresAt: Ticks }
  | { readonly kind: 'lease-renewed'; readonly expiresAt: Ticks }
  /** Also returned if the lease did not exist. */
  | { readonly kind: 'lease-revoked' }
  | {
      readonly kind: 'time-passed';
      /** @internal The log time, for a `KeyValueStore`. */
      readonly time?: Ticks;
    }
  /** Nothing was changed. */
  | { readonly kind: 'refused'; readonly reason: KeyValueRefusal; readonly detail: string };

/** Why the key-value machine rejected a command. */
export type KeyValueRefusal =
  | 'malformed-command'
  | 'key-too-long'
  | 'value-too-large'
  | 'store-full'
  /** The lease has ended or never existed. */
  | 'unknown-lease'
  | 'too-many-leases';

/** A key with its value. */
export interface KeyValueEntry {
  readonly key: string;
  readonly value: unknown;
  /** The revision of its last change. Every change in the store gets the next number. */
  readonly revision: number;
  readonly lease: number | null;
}

/** A query of the key-value machine. */
export type KeyValueQuery =
  | { readonly kind: 'get'; readonly key: string }
  /**
   * The keys from `from` (inclusive) to `to` (exclusive), ordered by UTF-16 code units. Without `to`, up to the last
   * key.
   */
  | {
      readonly kind: 'range';
      readonly from: string;
      readonly to?: string | undefined;
      readonly limit?: number | undefined;
    }
  /** The changes after a revision. Watches are built on it. */
  | {
      readonly kind: 'changes';
      readonly after: number;
      readonly from?: string | undefined;
      readonly to?: string | undefined;
      readonly limit?: number | undefined;
      /** The `fingerprints` of the previous answer, or an empty array at first. They reveal a store that was replaced. */
      readonly fingerprints?: readonly number[] | undefined;
    }
  | { readonly kind: 'lease'; readonly lease: number }
  /** The number of leases. */
  | { readonly kind: 'leases' };

/** The answer to a `KeyValueQuery`. */
export type KeyValueAnswer =
  /** `revision` is the store's current revision, here and in `range`. */
  | { readonly kind: 'entry'; readonly entry: KeyValueEntry | null; readonly revision: number }
  | {
      readonly kind: 'range';
      readonly entries: readonly KeyValueEntry[];
      /** The first key of the next page, or null if this is the last page. */
      readonly next: string | null;
      readonly revision: number;
    }
  /** The changes in order. Pass `after` in the next query. */
  | {
      readonly kind: 'changes';
      readonly changes: readonly KeyValueChange[];
      readonly after: number;
      /** The store's revision, only if it is below `after`. The member lags, or the store was replaced. */
      readonly revision?: number;
      /** Identifies the changes up to `after`, if the query had `fingerprints`. */
      readonly fingerprints?: readonly number[];
    }
  /** Changes that the query needs have been dropped. Read the range again, and continue from its revision. */
  | {
      readonly kind: 'compacted';
      readonly oldest: number;
      /** The store's changes do not match the query's `fingerprints`. */
      readonly isReplaced?: true;
    }
  | { readonly kind: 'lease'; readonly lease: KeyValueLease | null }
  | { readonly kind: 'leases'; readonly count: number }
  | { readonly kind: 'refused'; readonly reason: 'malformed-query'; readonly detail: string };

/** One change to a key. */
export type KeyValueChange =
  | { readonly kind: 'put'; readonly key: string; readonly value: unknown; readonly revision: number }
  | { readonly kind: 'delete'; readonly key: string; readonly revision: number };

/** A lease and the keys attached to it. */
export interface KeyValueLease {
  readonly lease: number;
  readonly ticks: Ticks;
  readonly expiresAt: Ticks;
  readonly keys: readonly string[];
}

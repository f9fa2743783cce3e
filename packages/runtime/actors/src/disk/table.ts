/** The interface of tables. Every implementation must pass the suite in `@troupe/storage/testing`. */

/** Options for `openTable`. */
export interface TableOptions {
  /** The directory of the table. It must be on a local disk. */
  readonly path: string;
  /** Identifies what the data is for. Opening another owner's table fails. */
  readonly owner: string;
  /**
   * With `'on-use'`, opening a large table takes a fixed time, and damage fails the first read or commit that reaches it.
   *
   * @default 'on-open'
   */
  readonly validate?: 'on-open' | 'on-use';
}

/** Sets a key to a value, or removes it if the value is undefined. */
export type TableChange = readonly [key: Uint8Array, value: Uint8Array | undefined];

/** An ordered table on disk. Reads see every commit that has resolved. */
export interface Table<Bytes extends Uint8Array = Uint8Array> {
  /** Returns the value of a key. @throws TROUPE_STORAGE_CORRUPT */
  get(key: Uint8Array): Bytes | undefined;
  /** Returns up to `limit` rows with keys from `start` (inclusive) to `end` (exclusive), in byte order. */
  range(start: Uint8Array, end: Uint8Array, limit: number): (readonly [key: Bytes, value: Bytes])[];
  /** Like `range`, but returns only the keys. With `reverse`, they descend from the greatest key within the bounds. */
  keys(start: Uint8Array, end: Uint8Array, limit: number, reverse?: boolean): Bytes[];
  /**
   * Applies changes atomically, and resolves when they are durable. Calls must not overlap. A key has at most 1,900
   * bytes.
   *
   * @throws (rejects) TROUPE_STORAGE_FULL, after which the table is unchanged and still usable.
   * @throws (rejects) TROUPE_STORAGE_FAILED or TROUPE_STORAGE_REVOKED, after which it must be reopened.
   */
  commit(changes: readonly TableChange[]): Promise<void>;
  /** Waits for the commit in progress, and closes the table. */
  close(): Promise<void>;
}

/** The interfaces of volumes. Every implementation must pass the suite in `@troupe/storage/testing`. */

/** Options for `openVolume`. */
export interface VolumeOptions {
  /** The directory of the volume. It must be on a local disk. */
  readonly path: string;
  /** Identifies the member that the data belongs to, such as `cluster-7/n1`. Opening another owner's volume fails. */
  readonly owner: string;
  /** Creates a new volume, and fails if the path is in use. Without it, the volume must exist. @default false */
  readonly create?: boolean;
}

/**
 * A set of stores that are synced together.
 *
 * - A write is atomic and immediately visible to reads, but not yet durable.
 * - After `sync` resolves, all earlier writes survive a crash or power loss, provided that the disk honors flushes.
 * - A crash keeps all synced batches and a prefix of the later ones, in write order across all stores. A batch never
 * survives partially. The same holds after a failed sync, a close or a revocation.
 * - Everything visible after opening is durable. Data that may not have reached the disk is rewritten, because a later
 * sync does not retry a failed write.
 */
export interface Volume {
  /** The owner recorded when the volume was created. It must be given to open the volume. */
  readonly owner: string;
  /** Returns the names of the stores, sorted. */
  stores(): readonly string[];
  /**
   * Opens a store, or creates one if `create` is set. If the store is already open, the older handle is revoked and its
   * writes are kept.
   *
   * @throws TROUPE_STORAGE_MISSING if the store does not exist and `create` is not set.
   * @throws TROUPE_STORAGE_EXISTS if it exists and `create` is set.
   */
  open(name: string, options?: { readonly create?: boolean }): LogStore;
  /**
   * Removes a store and its contents, and revokes its handle. The name can be reused immediately. The removal becomes
   * durable with the next sync.
   *
   * @throws TROUPE_STORAGE_MISSING if the store does not exist.
   */
  drop(name: string): void;
  /**
   * Makes all earlier writes to the volume's stores durable.
   *
   * @throws TROUPE_STORAGE_FULL if the disk is full. The call can be retried.
   * @throws TROUPE_STORAGE_FAILED or TROUPE_STORAGE_REVOKED if the volume is permanently unusable and must be reopened.
   */
  sync(options?: SyncOptions): Promise<void>;
  /**
   * Copies the volume to a new path while it stays in use. The copy has all synced writes and possibly a prefix of the
   * later ones.
   *
   * @throws TROUPE_STORAGE_EXISTS, TROUPE_STORAGE_FAILED, TROUPE_STORAGE_FULL
   */
  backup(path: string): Promise<void>;
  /** Waits for pending syncs and backups, then closes the volume. Unsynced writes may be lost. Idempotent. */
  close(): Promise<void>;
}

/**
 * An append-only log, a few small named values, and large blobs stored in chunks.
 *
 * Data is not copied. Do not modify a batch, or anything in it, after passing it to `write`. Do not modify the bytes
 * that a read returns.
 */
export interface LogStore {
  /** The name of the store within its volume. */
  readonly name: string;
  /** The index of the oldest entry, or of the next entry if the log is empty. A new log starts at 1. */
  readonly firstIndex: number;
  /** The index of the newest entry, or `firstIndex - 1` if the log is empty. */
  readonly lastIndex: number;
  /**
   * Returns the entries from `from` (inclusive) to `to` (exclusive).
   *
   * @param bytesMax Limits the total size. The first entry is returned even if it is larger.
   * @throws TROUPE_STORAGE_BATCH if the range is outside the log.
   */
  entries(from: number, to: number, bytesMax?: number): Uint8Array[];
  /** Returns a named value, or undefined if it is not set. */
  get(name: string): Uint8Array | undefined;
  /** Returns the names of all values, sorted. */
  names(): readonly string[];
  /** Lists the blobs, sorted by name. */
  blobs(): readonly BlobStatus[];
  /** Returns a chunk of a blob, or undefined if it does not exist. */
  chunk(blob: string, index: number): Uint8Array | undefined;
  /**
   * Applies a batch atomically. Reads see it immediately, and the next `sync` makes it durable.
   *
   * @throws TROUPE_STORAGE_BATCH if the batch is invalid.
   * @throws TROUPE_STORAGE_OVERLOADED if too much data is unsynced.
   */
  write(batch: StoreBatch): void;
  /** Syncs the whole volume. See `Volume.sync`. */
  sync(): Promise<void>;
}

/** An atomic change to a store. The parts are applied in the order listed here. */
export interface StoreBatch {
  /**
   * Removes all entries below this index. If it is beyond the last entry, the log becomes empty and continues there.
   */
  readonly compact?: number;
  /** Removes all entries from `from` on, then appends. `from` must be between `firstIndex` and `lastIndex + 1`. */
  readonly append?: { readonly from: number; readonly entries: readonly Uint8Array[] };
  /** Sets named values. Null removes a value. */
  readonly values?: Readonly<Record<string, Uint8Array | null>>;
  /** Removes the blobs with these names. */
  readonly dropBlobs?: readonly string[];
  /** Writes chunks. Each one either extends its blob by one chunk or replaces an existing chunk. */
  readonly chunks?: readonly BlobChunk[];
}

/** Options for `Volume.sync`. */
export interface SyncOptions {
  /**
   * Starts the flush during the call if none is in flight, instead of waiting for other writers in the same tick. Use
   * it if the caller has already batched its writes.
   *
   * @default false
   */
  readonly atOnce?: boolean;
}

/** One chunk of a blob. */
export interface BlobChunk {
  /** The name of the blob. */
  readonly blob: string;
  /** The zero-based position in the blob. */
  readonly index: number;
  /** The content. */
  readonly bytes: Uint8Array;
}

/** The size of a stored blob. */
export interface BlobStatus {
  /** The name of the blob. */
  readonly name: string;
  /** The number of chunks. */
  readonly chunks: number;
  /** The total size of the chunks. */
  readonly bytes: number;
}

/** The types and limits of volumes. The interfaces are defined in `@troupe/actors`, because a host provides the disk. */

export type {
  BlobChunk,
  BlobStatus,
  LogStore,
  StoreBatch,
  SyncOptions,
  Volume,
  VolumeOptions,
} from '@troupe/actors/host';

/** Options for `restoreVolume`. */
export interface RestoreOptions {
  /** The path of the backup, which must not be open. It is only read. */
  readonly backup: string;
  /** The path of the new volume. It must be absent or an empty directory. */
  readonly path: string;
  /** The expected owner of the backup. Restoring another owner's backup fails. */
  readonly owner: string;
  /**
   * The owner of the new volume. Defaults to `owner`.
   *
   * A consensus member that resumes from an older state can contradict its earlier votes and acknowledgements. Keep the
   * same owner only if no other member of the cluster remains.
   */
  readonly newOwner?: string;
}

/** The size limits of a volume. */
export interface VolumeBounds {
  /** The maximum size of a log entry. */
  readonly entryBytesMax: number;
  /** The maximum size of a named value. */
  readonly valueBytesMax: number;
  /** The maximum size of a blob chunk. */
  readonly chunkBytesMax: number;
  /** The maximum length of the name of a store, value or blob. */
  readonly nameBytesMax: number;
  /** The maximum number of values per store. Values are kept in memory. */
  readonly valuesMax: number;
  /** The maximum size of the unsynced writes across all stores of a volume. */
  readonly unsyncedBytesMax: number;
}

/** The limits that every volume enforces. */
export const VOLUME_BOUNDS: VolumeBounds = {
  entryBytesMax: 64 * 1024 * 1024,
  valueBytesMax: 64 * 1024,
  chunkBytesMax: 4 * 1024 * 1024,
  nameBytesMax: 200,
  valuesMax: 1_024,
  unsyncedBytesMax: 256 * 1024 * 1024,
};

import type { VolumeImage } from './volume-image.ts';

/**
 * A fault to inject into a sync. `full` rejects with TROUPE_STORAGE_FULL and can be retried. `failed` rejects with
 * TROUPE_STORAGE_FAILED and makes the volume unusable.
 */
export type SyncFault = 'full' | 'failed';

/** Returns an integer from 0 to `n - 1`. */
export type Choose = (label: string, n: number) => number;

/** The disk below an in-memory volume or table. It decides how long a sync takes and what a crash loses. */
export interface Device {
  /** Performs a sync, and returns its fault, if any. */
  sync(): SyncFault | undefined | Promise<SyncFault | undefined>;
  /** Whether the callers that arrive during a sync share the next one (group commit). */
  readonly sharesSyncs: boolean;
  /** Chooses how many of an earlier handle's unsynced writes survive. */
  readonly choose: Choose;
  /** Stores a backup at a path. */
  place(path: string, image: VolumeImage): void | Promise<void>;
}

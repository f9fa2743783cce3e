import type { RestoreOptions, Volume } from '../store.ts';
import { foreignOwner, volumeExists, volumeMissing } from '../volume-errors.ts';
import { MemoryVolume } from './memory-volume.ts';
import { VolumeImage } from './volume-image.ts';

/**
 * A fault to inject into a sync. `full` rejects with TROUPE_STORAGE_FULL and can be retried. `failed` rejects with
 * TROUPE_STORAGE_FAILED and makes the volume unusable.
 */
export type SyncFault = 'full' | 'failed';

/** Options for `MemoryDisk`. */
export interface MemoryDiskOptions {
  /**
   * Called during each sync to inject a fault. Return a promise to delay the sync. Writes made meanwhile wait for the
   * next sync.
   */
  readonly onSync?: () => SyncFault | undefined | Promise<SyncFault | undefined>;
  /** Chooses how many unsynced writes survive when a volume is reopened without a crash. By default none survive. */
  readonly choose?: Choose;
}

/** Returns an integer from 0 to `n - 1`. */
type Choose = (label: string, n: number) => number;

/**
 * An in-memory disk for tests and simulations. Its volumes follow the `Volume` contract, and faults can be injected.
 * After a crash or a failed sync, it keeps all synced writes and a chosen prefix of the rest.
 *
 * @example
 * const disk = new MemoryDisk();
 * const volume = disk.open('n1', { owner: 'n1', create: true });
 * volume.open('log', { create: true });
 * await volume.sync();
 * disk.crash(() => 0);
 * console.log(disk.open('n1', { owner: 'n1' }).stores()); // ['log']
 */
export class MemoryDisk {
  private readonly onSync: NonNullable<MemoryDiskOptions['onSync']>;
  private readonly choose: Choose;
  private readonly images = new Map<string, VolumeImage>();
  private readonly volumes = new Map<string, MemoryVolume>();

  constructor(options: MemoryDiskOptions = {}) {
    this.onSync = options.onSync ?? (() => undefined);
    this.choose = options.choose ?? (() => 0);
  }

  /** Opens or creates a volume, like `openVolume`. If the volume is already open, the older handle is revoked. */
  open(path: string, options: { readonly owner: string; readonly create?: boolean }): Volume {
    if (options.create === true) this.place(path, new VolumeImage(options.owner));
    const image = this.images.get(path);
    if (image === undefined) throw volumeMissing(path);
    if (image.owner !== options.owner) throw foreignOwner(path, options.owner, image.owner);
    this.volumes.get(path)?.end('TROUPE_STORAGE_REVOKED');
    image.loseUnsynced(this.choose);
    const volume = new MemoryVolume(path, image, this.onSync, (target, copy) => this.place(target, copy));
    this.volumes.set(path, volume);
    return volume;
  }

  /** Creates a volume from a backup, like `restoreVolume`. */
  restore({ backup, path, owner, newOwner = owner }: RestoreOptions): void {
    const image = this.images.get(backup);
    if (image === undefined) throw volumeMissing(backup);
    if (image.owner !== owner) throw foreignOwner(backup, owner, image.owner);
    this.place(path, image.copyDurable(newOwner));
  }

  /**
   * Simulates a machine crash, which makes every open volume unusable. Each volume keeps its synced writes and the
   * first `choose('writes kept', n)` unsynced ones.
   */
  crash(choose: Choose): void {
    for (const volume of this.volumes.values()) volume.end('TROUPE_STORAGE_FAILED');
    this.volumes.clear();
    for (const image of this.images.values()) image.loseUnsynced(choose);
  }

  private place(path: string, image: VolumeImage): void {
    if (this.images.has(path)) throw volumeExists(path);
    this.images.set(path, image);
  }
}

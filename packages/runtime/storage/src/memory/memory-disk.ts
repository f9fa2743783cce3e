import type { RestoreOptions, Volume } from '../store.ts';
import { foreignOwner, volumeExists, volumeMissing } from '../volume-errors.ts';
import type { Choose, Device, SyncFault } from './device.ts';
import { VolumeImage } from './volume-image.ts';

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
  private readonly device: Device;
  private readonly images = new Map<string, VolumeImage>();

  constructor({ onSync = () => undefined, choose = () => 0 }: MemoryDiskOptions = {}) {
    this.device = { sync: onSync, choose, place: (path, image) => this.place(path, image), sharesSyncs: false };
  }

  /** Opens or creates a volume, like `openVolume`. If the volume is already open, the older handle is revoked. */
  open(path: string, options: { readonly owner: string; readonly create?: boolean }): Volume {
    if (options.create === true) this.place(path, new VolumeImage(options.owner));
    const image = this.images.get(path);
    if (image === undefined) throw volumeMissing(path);
    return image.open(path, options.owner, this.device);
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
    for (const image of this.images.values()) image.crash(choose);
  }

  private place(path: string, image: VolumeImage): void {
    if (this.images.has(path)) throw volumeExists(path);
    this.images.set(path, image);
  }
}

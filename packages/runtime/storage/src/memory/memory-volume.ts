/** An open volume in memory. */

import type { StorageErrorCode } from '../errors.ts';
import { OpenStores } from '../open-stores.ts';
import type { StoreBatch, Volume } from '../store.ts';
import { diskFailed, diskFull } from '../volume-errors.ts';
import type { Device } from './device.ts';
import { StoreImage } from './store-image.ts';
import type { VolumeImage } from './volume-image.ts';

export class MemoryVolume extends OpenStores<StoreImage> implements Volume {
  readonly owner: string;
  private readonly image: VolumeImage;
  private readonly device: Device;
  private syncing: Promise<void> = Promise.resolve();
  /** The last requested sync, until it starts. */
  private queued: Promise<void> | undefined = undefined;
  private backups: Promise<unknown> = Promise.resolve();

  constructor(path: string, image: VolumeImage, device: Device) {
    super(path, image.found());
    this.owner = image.owner;
    this.image = image;
    this.device = device;
  }

  protected override made(name: string): StoreImage {
    this.image.write({ store: name, batch: 'create' });
    return new StoreImage(name);
  }

  protected override dropped({ name }: StoreImage): void {
    this.image.write({ store: name, batch: 'drop' });
  }

  /** Runs syncs one at a time, so that each covers a well-defined set of writes. */
  override async sync(): Promise<void> {
    this.check();
    if (this.queued === undefined || !this.device.sharesSyncs) {
      this.queued = this.syncing.then(() => this.syncOnce());
      this.syncing = this.queued.catch(() => {});
    }
    await this.queued;
  }

  async backup(path: string): Promise<void> {
    this.check();
    const placed = this.device.place(path, this.image.copyDurable());
    this.backups = Promise.allSettled([this.backups, placed]);
    await placed;
  }

  async close(): Promise<void> {
    await Promise.all([this.syncing, this.backups]);
    this.end('TROUPE_STORAGE_CLOSED');
  }

  end(code: StorageErrorCode): void {
    this.ending ??= code;
  }

  override written(store: string, batch: StoreBatch, bytes: number): void {
    this.image.write({ store, batch });
    this.unsyncedBytes += bytes;
  }

  private async syncOnce(): Promise<void> {
    this.queued = undefined;
    this.check();
    const count = this.image.unsyncedCount;
    const bytes = this.unsyncedBytes;
    const fault = await this.device.sync();
    this.check();
    if (fault === undefined) {
      this.image.settle(count);
      this.unsyncedBytes -= bytes;
      return;
    }
    if (fault === 'full') throw diskFull(this.path);
    this.end('TROUPE_STORAGE_FAILED');
    throw diskFailed(this.path);
  }
}

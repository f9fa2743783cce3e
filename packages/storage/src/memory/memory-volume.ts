/** An open volume of a `MemoryDisk`. */

import type { StorageErrorCode } from '../errors.ts';
import { OpenStores } from '../open-stores.ts';
import type { StoreBatch, Volume } from '../store.ts';
import { diskFailed, diskFull } from '../volume-errors.ts';
import type { MemoryDiskOptions } from './memory-disk.ts';
import { StoreImage } from './store-image.ts';
import type { VolumeImage } from './volume-image.ts';

export class MemoryVolume extends OpenStores<StoreImage> implements Volume {
  readonly owner: string;
  private readonly image: VolumeImage;
  private readonly onSync: NonNullable<MemoryDiskOptions['onSync']>;
  private readonly place: (path: string, image: VolumeImage) => void;
  private syncing: Promise<void> = Promise.resolve();

  constructor(
    path: string,
    image: VolumeImage,
    onSync: NonNullable<MemoryDiskOptions['onSync']>,
    place: (path: string, image: VolumeImage) => void,
  ) {
    super(path, image.found());
    this.owner = image.owner;
    this.image = image;
    this.onSync = onSync;
    this.place = place;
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
    const next = this.syncing.then(() => this.syncOnce());
    this.syncing = next.catch(() => {});
    await next;
  }

  async backup(path: string): Promise<void> {
    this.check();
    this.place(path, this.image.copyDurable());
  }

  async close(): Promise<void> {
    await this.syncing;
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
    this.check();
    const count = this.image.unsyncedCount;
    const bytes = this.unsyncedBytes;
    const fault = await this.onSync();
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

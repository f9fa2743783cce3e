import type { StoreBatch, Volume } from '../store.ts';
import { foreignOwner } from '../volume-errors.ts';
import type { Choose, Device } from './device.ts';
import { MemoryVolume } from './memory-volume.ts';
import { StoreImage } from './store-image.ts';

export type Write = { readonly store: string; readonly batch: StoreBatch | 'create' | 'drop' };

/** The simulated on-disk state of a volume: its durable stores, and the writes that may or may not survive a crash. */
export class VolumeImage {
  readonly owner: string;
  private durable = new Map<string, StoreImage>();
  private unsynced: Write[] = [];
  private handle: MemoryVolume | undefined = undefined;

  constructor(owner: string) {
    this.owner = owner;
  }

  get unsyncedCount(): number {
    return this.unsynced.length;
  }

  /** Opens the volume. An older handle is revoked, and the device chooses how many of its unsynced writes survive. */
  open(path: string, owner: string, device: Device): Volume {
    if (owner !== this.owner) throw foreignOwner(path, owner, this.owner);
    this.handle?.end('TROUPE_STORAGE_REVOKED');
    this.loseUnsynced(device.choose);
    return (this.handle = new MemoryVolume(path, this, device));
  }

  /** Makes the open handle unusable, and keeps a chosen prefix of its unsynced writes. */
  crash(choose: Choose): void {
    this.handle?.end('TROUPE_STORAGE_FAILED');
    this.loseUnsynced(choose);
  }

  /** Returns a copy of the durable stores. */
  found(): Map<string, StoreImage> {
    return cloneAll(this.durable);
  }

  write(write: Write): void {
    this.unsynced.push(write);
  }

  /** Makes the first `count` unsynced writes durable. */
  settle(count: number): void {
    applyAll(this.durable, this.unsynced.splice(0, count));
  }

  /** Keeps a chosen prefix of the unsynced writes and discards the rest. */
  private loseUnsynced(choose: Choose): void {
    if (this.unsynced.length > 0) this.settle(choose('writes kept', this.unsynced.length + 1));
    this.unsynced = [];
  }

  copyDurable(owner: string = this.owner): VolumeImage {
    const copy = new VolumeImage(owner);
    copy.durable = cloneAll(this.durable);
    return copy;
  }
}

function cloneAll(stores: ReadonlyMap<string, StoreImage>): Map<string, StoreImage> {
  return new Map([...stores].map(([name, store]) => [name, store.clone()]));
}

function applyAll(stores: Map<string, StoreImage>, writes: readonly Write[]): void {
  for (const { store, batch } of writes) {
    if (batch === 'create') stores.set(store, new StoreImage(store));
    else if (batch === 'drop') stores.delete(store);
    else stores.get(store)?.apply(batch);
  }
}

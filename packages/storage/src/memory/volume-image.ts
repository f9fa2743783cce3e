/** The simulated on-disk state of a volume: its durable stores, and the writes that may or may not survive a crash. */

import type { StoreBatch } from '../store.ts';
import { StoreImage } from './store-image.ts';

export type Write = { readonly store: string; readonly batch: StoreBatch | 'create' | 'drop' };

export class VolumeImage {
  readonly owner: string;
  private durable = new Map<string, StoreImage>();
  private unsynced: Write[] = [];

  constructor(owner: string) {
    this.owner = owner;
  }

  get unsyncedCount(): number {
    return this.unsynced.length;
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
  loseUnsynced(choose: (label: string, n: number) => number): void {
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

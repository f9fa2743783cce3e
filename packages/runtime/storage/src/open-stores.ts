/** Store bookkeeping shared by all volume implementations. Only the most recent handle of each store is valid. */

import { checkName } from './batch.ts';
import type { StorageErrorCode } from './errors.ts';
import type { LogStore, StoreBatch } from './store.ts';
import { type HandleHost, StoreHandle, type StoreState } from './store-handle.ts';
import { storeExists, storeMissing, volumeEnded } from './volume-errors.ts';

export abstract class OpenStores<S extends StoreState> implements HandleHost {
  unsyncedBytes = 0;
  protected readonly path: string;
  protected readonly byName: Map<string, S>;
  /** The reason why the volume is no longer usable, if any. */
  protected ending: StorageErrorCode | undefined;
  private readonly handles = new Map<string, StoreHandle>();

  constructor(path: string, byName: Map<string, S>) {
    this.path = path;
    this.byName = byName;
  }

  stores(): readonly string[] {
    this.check();
    return [...this.byName.keys()].sort();
  }

  open(name: string, options: { readonly create?: boolean } = {}): LogStore {
    this.check();
    checkName(name, 'a store', name);
    let store = this.byName.get(name);
    if (options.create === true) {
      if (store !== undefined) throw storeExists(this.path, name);
      store = this.made(name);
      this.byName.set(name, store);
    }
    if (store === undefined) throw storeMissing(this.path, name);
    this.handles.get(name)?.revoke();
    const handle = new StoreHandle(this, store);
    this.handles.set(name, handle);
    return handle;
  }

  drop(name: string): void {
    this.check();
    const store = this.byName.get(name);
    if (store === undefined) throw storeMissing(this.path, name);
    this.byName.delete(name);
    this.handles.get(name)?.revoke();
    this.handles.delete(name);
    this.dropped(store);
  }

  check(): void {
    if (this.ending !== undefined) throw volumeEnded(this.path, this.ending);
  }

  abstract written(store: string, batch: StoreBatch, bytes: number): void;
  abstract sync(): Promise<void>;
  /** Creates a store, which becomes durable with the next sync. */
  protected abstract made(name: string): S;
  /** Removes a store, which becomes durable with the next sync. */
  protected abstract dropped(store: S): void;
}

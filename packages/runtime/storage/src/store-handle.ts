/** The `LogStore` given to callers. It validates each call and is revoked when its store is reopened or dropped. */

import { checkBatch, checkRange, checkRoom } from './batch.ts';
import { storageError } from './errors.ts';
import type { BlobStatus, LogStore, StoreBatch } from './store.ts';

/** The implementation of a store. It receives only validated batches and ranges. */
export interface StoreState
  extends Pick<LogStore, 'name' | 'firstIndex' | 'lastIndex' | 'get' | 'names' | 'blobs' | 'chunk'> {
  entries(from: number, to: number, bytesMax: number): Uint8Array[];
  blob(name: string): BlobStatus | undefined;
  apply(batch: StoreBatch): void;
}

/** The part of a volume that its handles use. */
export interface HandleHost {
  /** The bytes written but not yet synced. */
  readonly unsyncedBytes: number;
  /** Throws if the volume is closed, revoked or failed. */
  check(): void;
  /** Called after a batch has been applied in memory. */
  written(store: string, batch: StoreBatch, bytes: number): void;
  sync(): Promise<void>;
}

export class StoreHandle implements LogStore {
  readonly name: string;
  private readonly host: HandleHost;
  private readonly state: StoreState;
  private isRevoked = false;

  constructor(host: HandleHost, state: StoreState) {
    this.name = state.name;
    this.host = host;
    this.state = state;
  }

  get firstIndex(): number {
    return this.state.firstIndex;
  }

  get lastIndex(): number {
    return this.state.lastIndex;
  }

  entries(from: number, to: number, bytesMax: number = Number.POSITIVE_INFINITY): Uint8Array[] {
    this.check();
    checkRange(this, from, to);
    return from === to ? [] : this.state.entries(from, to, bytesMax);
  }

  get(name: string): Uint8Array | undefined {
    this.check();
    return this.state.get(name);
  }

  names(): readonly string[] {
    this.check();
    return this.state.names();
  }

  blobs(): readonly BlobStatus[] {
    this.check();
    return this.state.blobs();
  }

  chunk(blob: string, index: number): Uint8Array | undefined {
    this.check();
    return this.state.chunk(blob, index);
  }

  write(batch: StoreBatch): void {
    this.check();
    const bytes = checkBatch(this.state, batch);
    checkRoom(this.host.unsyncedBytes, bytes);
    this.state.apply(batch);
    this.host.written(this.name, batch, bytes);
  }

  async sync(): Promise<void> {
    this.check();
    await this.host.sync();
  }

  revoke(): void {
    this.isRevoked = true;
  }

  private check(): void {
    this.host.check();
    if (this.isRevoked)
      throw storageError(
        'TROUPE_STORAGE_REVOKED',
        `This handle of store ${this.name} was revoked because the store was reopened or dropped. Open the store again.`,
        { store: this.name },
      );
  }
}

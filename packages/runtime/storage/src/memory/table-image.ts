/** An ordered table in memory. Keys are kept as Latin-1 text, which sorts in byte order. */

import type { Table, TableChange } from '@troupe/actors/host';
import { checkTableKey } from '../batch.ts';
import type { StorageErrorCode } from '../errors.ts';
import { countBelow } from '../sorted-keys.ts';
import { diskFailed, diskFull, foreignOwner, volumeEnded } from '../volume-errors.ts';
import type { Choose, Device } from './device.ts';

type Change = readonly [key: string, value: Buffer | undefined];

/** The simulated on-disk state of a table: its rows, and the commit that may or may not survive a crash. */
export class TableImage {
  readonly owner: string;
  private readonly rows = new Rows();
  private handle: MemoryTable | undefined = undefined;

  constructor(owner: string) {
    this.owner = owner;
  }

  /** Opens the table. An older handle is revoked, and the device chooses whether its unfinished commit survives. */
  open(path: string, owner: string, device: Device): Table<Buffer> {
    if (owner !== this.owner) throw foreignOwner(path, owner, this.owner);
    this.handle?.revoke(device.choose);
    return (this.handle = new MemoryTable(path, this.rows, device));
  }

  copyDurable(): TableImage {
    const copy = new TableImage(this.owner);
    copy.rows.apply([...this.rows.values]);
    return copy;
  }
}

class Rows {
  readonly values = new Map<string, Buffer>();
  private readonly sorted: string[] = [];

  apply(changes: readonly Change[]): void {
    for (const [key, value] of changes) {
      if (value === undefined) {
        if (this.values.delete(key)) this.sorted.splice(countBelow(this.sorted, key), 1);
        continue;
      }
      if (!this.values.has(key)) this.sorted.splice(countBelow(this.sorted, key), 0, key);
      this.values.set(key, value);
    }
  }

  keys(start: string, end: string, limit: number, reverse: boolean): string[] {
    const [low, high] = [countBelow(this.sorted, start), countBelow(this.sorted, end)];
    if (reverse) return this.sorted.slice(Math.max(low, high - limit), high).reverse();
    return this.sorted.slice(low, Math.min(high, low + limit));
  }
}

class MemoryTable implements Table<Buffer> {
  private readonly path: string;
  private readonly rows: Rows;
  private readonly device: Device;
  private unsynced: readonly Change[] | undefined = undefined;
  private committing: Promise<unknown> = Promise.resolve();
  private isRevoked = false;
  /** The reason why the table is no longer usable, if any. */
  private unusable: StorageErrorCode | undefined = undefined;

  constructor(path: string, rows: Rows, device: Device) {
    this.path = path;
    this.rows = rows;
    this.device = device;
  }

  get(key: Uint8Array): Buffer | undefined {
    const value = this.rows.values.get(this.textOf(key));
    return value && Buffer.from(value);
  }

  range(start: Uint8Array, end: Uint8Array, limit: number): (readonly [key: Buffer, value: Buffer])[] {
    return this.keys(start, end, limit).map((key) => [key, this.get(key) as Buffer]);
  }

  keys(start: Uint8Array, end: Uint8Array, limit: number, reverse = false): Buffer[] {
    return this.rows
      .keys(this.textOf(start), this.textOf(end), limit, reverse)
      .map((key) => Buffer.from(key, 'latin1'));
  }

  commit(changes: readonly TableChange[]): Promise<void> {
    const done = this.write(changes);
    this.committing = done.catch(() => {});
    return done;
  }

  async close(): Promise<void> {
    this.unusable ??= 'TROUPE_STORAGE_CLOSED';
    await this.committing;
  }

  /** Fences off this handle's commits, and decides the outcome of an unfinished one. Reads continue, as in LMDB. */
  revoke(choose: Choose): void {
    this.isRevoked = true;
    if (this.unsynced === undefined || choose('writes kept', 2) === 0) return;
    this.rows.apply(this.unsynced);
    this.unsynced = undefined;
  }

  private async write(changes: readonly TableChange[]): Promise<void> {
    this.check();
    const copied = changes.map(([key, value]): Change => [this.textOf(key), value && Buffer.from(value)]);
    this.unsynced = copied;
    const fault = await this.device.sync();
    // A commit that took effect before the revocation succeeds.
    if (this.unsynced === undefined) return;
    if (this.isRevoked) throw volumeEnded(this.path, (this.unusable = 'TROUPE_STORAGE_REVOKED'));
    if (fault === 'failed') {
      this.unusable ??= 'TROUPE_STORAGE_FAILED';
      throw diskFailed(this.path);
    }
    this.unsynced = undefined;
    if (fault === 'full') throw diskFull(this.path);
    this.rows.apply(copied);
  }

  private textOf(key: Uint8Array): string {
    this.check();
    checkTableKey(key);
    return Buffer.from(key).toString('latin1');
  }

  private check(): void {
    if (this.unusable !== undefined) throw volumeEnded(this.path, this.unusable);
  }
}

/**
 * Copies a member's log for a backup. A core may depend on any order between the writes of its members, so the copies
 * must show one moment. Each member therefore marks the end of its log and pauses its writes, until all members have done so. The
 * copies then equal the disks after a power loss at that moment.
 */

import { isTroupeError } from '@troupe/protocol';
import type { LogStore } from '@troupe/storage';
import { PAGE_BYTES } from '../backup/backup-run.ts';
import type { StoreLocation } from '../volumes/location.ts';

export type CopyRequest = { readonly kind: 'copy'; readonly id: string } & (
  | { readonly step: 'pause' | 'resume' | 'end' }
  | { readonly step: 'page'; readonly entry: number; readonly offset: number; readonly batches?: true }
);

type Outcome = 'done' | 'lost' | 'in-memory' | 'reopening';

/**
 * A page has part of one log entry, and is null after the last entry. On request, it also has the whole entries that follow
 * and fit.
 */
export type CopyReply =
  | { readonly kind: 'troupe/copy'; readonly outcome: Outcome }
  | {
      readonly kind: 'troupe/copy';
      readonly outcome: 'page';
      readonly data: Uint8Array | null;
      readonly following?: readonly Uint8Array[];
    };

/** The copier of each running member, by the location object in its options. */
export const copiers: WeakMap<StoreLocation, Copier> = new WeakMap();

const reply = (outcome: Outcome): CopyReply => ({ kind: 'troupe/copy', outcome });

export function serveCopy(location: StoreLocation | null, request: CopyRequest): CopyReply {
  return location === null ? reply('in-memory') : (copiers.get(location)?.serve(request) ?? reply('lost'));
}

/** The entries that a log had at one moment. They are read from the store when they are requested, in order. */
class LogCopy {
  readonly id: string;
  readonly #store: LogStore;
  readonly #first: number;
  readonly #count: number;
  /** The entries that follow those of the store. */
  readonly #attached: readonly Uint8Array[];
  /** The entries in memory, from the position `#from` in the copy. */
  #entries: Uint8Array[] = [];
  #from = 0;

  constructor(id: string, store: LogStore, attached: readonly Uint8Array[]) {
    this.#attached = attached;
    this.id = id;
    this.#store = store;
    this.#first = store.firstIndex;
    this.#count = store.lastIndex + 1 - store.firstIndex;
    if (this.#count > 0) this.#read(0, PAGE_BYTES);
  }

  /** Returns null after the last entry. @throws TROUPE_STORAGE_… if the volume has been closed */
  entry(position: number): Uint8Array | null | undefined {
    if (position >= this.#count) return this.#attached[position - this.#count] ?? null;
    if (position >= this.#from + this.#entries.length) this.#read(position, PAGE_BYTES);
    return this.#entries[position - this.#from];
  }

  /** Returns copies of the entries after a position that are in memory, with fewer than `bytes` in total. */
  following(position: number, bytes: number): Uint8Array[] {
    const found: Uint8Array[] = [];
    for (let at = position + 1 - this.#from, left = bytes; at < this.#entries.length; at++) {
      const entry = this.#entries[at] as Uint8Array;
      left -= entry.length;
      if (left <= 0) break;
      found.push(new Uint8Array(entry));
    }
    return found;
  }

  /** Reads all remaining entries. */
  detach(store: LogStore): void {
    if (store === this.#store && this.#from + this.#entries.length < this.#count) this.#read(this.#from);
  }

  #read(from: number, bytesMax?: number): void {
    this.#entries = this.#store.entries(this.#first + from, this.#first + this.#count, bytesMax);
    this.#from = from;
  }
}

/** It keeps one copy. A second backup makes the first start again. */
export class Copier {
  /** The log, while its volume is open. */
  store: LogStore | undefined;
  /** Starts to reopen the volume. It is set from a failed write until the next write, which would reopen it too. */
  reopen: (() => void) | undefined;
  /** Returns the entries to append to a copy. */
  attached: (() => readonly Uint8Array[]) | undefined;
  #pause: PromiseWithResolvers<void> | undefined;
  #copy: LogCopy | undefined;

  /** Resolves when the member may write again. Undefined if it may write now. */
  get paused(): Promise<void> | undefined {
    return this.#pause?.promise;
  }

  /** Ends a pause that the backup has not ended, which makes the copy useless. */
  expire(): void {
    if (this.#pause !== undefined) this.#copy = undefined;
    this.#resume();
  }

  /** Call it before the log drops entries. */
  beforeCompaction(store: LogStore): void {
    this.#copy?.detach(store);
  }

  serve(request: CopyRequest): CopyReply {
    if (request.step === 'pause') return this.#begin(request.id);
    if (this.#copy?.id !== request.id) return reply('lost');
    if (request.step === 'page') {
      const entry = this.#entry(request.entry);
      if (entry === undefined) return reply('lost');
      if (entry === null) return { kind: 'troupe/copy', outcome: 'page', data: null };
      const data = new Uint8Array(entry.subarray(request.offset, request.offset + PAGE_BYTES));
      const following = request.batches ? this.#copy.following(request.entry, PAGE_BYTES - data.length) : [];
      return { kind: 'troupe/copy', outcome: 'page', data, following };
    }
    this.#resume();
    if (request.step === 'end') this.#copy = undefined;
    return reply('done');
  }

  #entry(position: number): Uint8Array | null | undefined {
    try {
      return this.#copy?.entry(position);
    } catch (error) {
      // The volume has failed. That must end the backup, not the member.
      if (isTroupeError(error)) return undefined;
      throw error;
    }
  }

  #begin(id: string): CopyReply {
    const { store } = this;
    this.reopen?.();
    if (store === undefined) return reply('reopening');
    this.#copy = new LogCopy(id, store, this.attached?.() ?? []);
    this.#pause ??= Promise.withResolvers();
    return reply('done');
  }

  #resume(): void {
    this.#pause?.resolve();
    this.#pause = undefined;
  }
}

/**
 * Copies a member's log for a backup. A core may depend on any order between the writes of its members, so the copies
 * must show one moment. Each member therefore copies its log and pauses its writes, until all members have done so. The
 * copies then equal the disks after a power loss at that moment.
 */
import type { LogStore } from '@troupe/storage';
import { PAGE_BYTES } from '../backup/backup-run.ts';
import type { StoreLocation } from '../volumes/location.ts';

export type CopyRequest = { readonly kind: 'copy'; readonly id: string } & (
  | { readonly step: 'pause' | 'resume' | 'end' }
  | { readonly step: 'page'; readonly entry: number; readonly offset: number }
);

type Outcome = 'done' | 'lost' | 'in-memory' | 'reopening';

/** A page has part of one log entry, and is null after the last entry. */
export type CopyReply =
  | { readonly kind: 'troupe/copy'; readonly outcome: Outcome }
  | { readonly kind: 'troupe/copy'; readonly outcome: 'page'; readonly data: Uint8Array | null };

/** The copier of each running member, by the location object in its options. */
export const copiers: WeakMap<StoreLocation, Copier> = new WeakMap();

const reply = (outcome: Outcome): CopyReply => ({ kind: 'troupe/copy', outcome });

export function serveCopy(location: StoreLocation | null, request: CopyRequest): CopyReply {
  return location === null ? reply('in-memory') : (copiers.get(location)?.serve(request) ?? reply('lost'));
}

/** It keeps one copy. A second backup makes the first start again. */
export class Copier {
  /** The log, while its volume is open. */
  store: LogStore | undefined;
  /** Starts to reopen the volume. It is set from a failed write until the next write, which would reopen it too. */
  reopen: (() => void) | undefined;
  #pause: PromiseWithResolvers<void> | undefined;
  #copy: { readonly id: string; readonly entries: readonly Uint8Array[] } | undefined;

  /** Resolves when the member may write again. Undefined if it may write now. */
  get paused(): Promise<void> | undefined {
    return this.#pause?.promise;
  }

  /** Ends a pause that the backup has not ended, which makes the copy useless. */
  expire(): void {
    if (this.#pause !== undefined) this.#copy = undefined;
    this.#resume();
  }

  serve(request: CopyRequest): CopyReply {
    if (request.step === 'pause') return this.#begin(request.id);
    if (this.#copy?.id !== request.id) return reply('lost');
    if (request.step === 'page') {
      const data = this.#copy.entries[request.entry]?.subarray(request.offset, request.offset + PAGE_BYTES);
      return { kind: 'troupe/copy', outcome: 'page', data: data === undefined ? null : new Uint8Array(data) };
    }
    this.#resume();
    if (request.step === 'end') this.#copy = undefined;
    return reply('done');
  }

  #begin(id: string): CopyReply {
    const { store } = this;
    this.reopen?.();
    if (store === undefined) return reply('reopening');
    const entries: Uint8Array[] = [];
    for (let index = store.firstIndex; index <= store.lastIndex; index = store.firstIndex + entries.length)
      for (const entry of store.entries(index, store.lastIndex + 1, PAGE_BYTES)) entries.push(entry);
    this.#copy = { id, entries };
    this.#pause ??= Promise.withResolvers();
    return reply('done');
  }

  #resume(): void {
    this.#pause?.resolve();
    this.#pause = undefined;
  }
}

/** Groups the reads and writes of one batch into as few messages as possible. */
import type { NodeId } from '@troupe/protocol';
import { type Entry, entryBytes } from '../data/entry.ts';
import { send } from '../state/journal.ts';
import type { Batch, Step } from '../state/state.ts';

interface Reads {
  readonly indexes: number[];
  readonly keys: string[];
  durable: boolean;
}

interface Writes {
  readonly indexes: number[];
  readonly keys: string[];
  readonly entries: Entry[];
  bytes: number;
}

export class MessageBatcher {
  readonly #step: Step;
  readonly #batch: Batch;
  readonly #admits: ((to: NodeId) => boolean) | undefined;
  #reads: Map<NodeId, Reads> | undefined;
  #writes: Map<NodeId, Writes> | undefined;
  #clocks: Set<NodeId> | undefined;

  /** @param admits limits the members that get reads and values */
  constructor(step: Step, batch: Batch, admits?: (to: NodeId) => boolean) {
    this.#step = step;
    this.#batch = batch;
    this.#admits = admits;
  }

  askClock(to: NodeId): void {
    (this.#clocks ??= new Set()).add(to);
  }

  read(to: NodeId, index: number, key: string, durable: boolean): void {
    if (this.#admits?.(to) === false) return;
    this.#reads ??= new Map();
    let reads = this.#reads.get(to);
    if (reads === undefined) this.#reads.set(to, (reads = { indexes: [], keys: [], durable }));
    reads.indexes.push(index);
    reads.keys.push(key);
    reads.durable ||= durable;
  }

  write(to: NodeId, index: number, key: string, entry: Entry): void {
    if (this.#admits?.(to) === false) return;
    this.#writes ??= new Map();
    let writes = this.#writes.get(to);
    if (writes === undefined) this.#writes.set(to, (writes = { indexes: [], keys: [], entries: [], bytes: 0 }));
    writes.indexes.push(index);
    writes.keys.push(key);
    writes.entries.push(entry);
    writes.bytes += entryBytes(key, entry);
    if (writes.bytes < this.#step.state.settings.chunkBytes) return;
    this.#writes.delete(to);
    this.#sendWrites(to, writes);
  }

  /** Sends the remaining messages. Call it once, after the last read or write. */
  send(): void {
    const { id, generation } = this.#batch;
    for (const [to, { indexes, keys, durable }] of this.#reads ?? []) {
      this.#noteRecipient(to);
      send(this.#step, to, { kind: 'read', id, indexes, keys, durable }, generation);
    }
    for (const to of this.#clocks ?? []) this.#sendWrites(to, { indexes: [], keys: [], entries: [], bytes: 0 });
    for (const [to, writes] of this.#writes ?? []) this.#sendWrites(to, writes);
  }

  #sendWrites(to: NodeId, { indexes, keys, entries }: Writes): void {
    const { id, generation } = this.#batch;
    if (keys.length > 0) this.#noteRecipient(to);
    send(this.#step, to, { kind: 'write', id, indexes, keys, entries }, generation);
  }

  /** A probe that was sent before this message proves nothing about it. */
  #noteRecipient(to: NodeId): void {
    (this.#batch.recipients ??= new Map()).set(to, null);
  }
}

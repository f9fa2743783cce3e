/**
 * Decides whether a receiver accepts a message from another entity's outbox, so that each is accepted once and in order.
 *
 * The receiver keeps a mark for each sender: the sequence of the last message that it accepted. So that marks do not
 * accumulate, it drops one when the sender's stored outbox has no message for it. A former owner of the sender could still
 * resend such a message, so the receiver keeps the highest dropped mark of each shard, its floor. A message at or below the
 * floor is stale. If it is in fact new, its sender gives it a new sequence, which requires a fenced save.
 */

import { shardOfId } from './placement.ts';
import type { Delivery, Receipt } from './protocol.ts';
import type { Extras, Sequence } from './record.ts';
import { RULES } from './rules.ts';

/** Marks are dropped when there are `step` more than after the last attempt. The `kept` newest ones stay. */
const PRUNING = { step: 96, kept: 32 } as const;
/** Beyond this size, new senders have to retry. */
const BYTES_MAX = 2 ** 20;

const compare = (a: Sequence, b: Sequence): number => a[0] - b[0] || a[1] - b[1];
const sizeOf = (from: string): number => 16 + 3 * from.length;

export class Marks {
  /** By sender, least recently used first. */
  private readonly marks = new Map<string, Sequence>();
  private readonly floors = new Map<number, Sequence>();
  private bytes = 0;
  private pruneAt = PRUNING.kept + PRUNING.step;
  private isPruning = false;

  constructor({ marks = [], floors = [] }: Extras) {
    for (const [from, epoch, serial] of marks) this.set(from, [epoch, serial]);
    for (const [shard, epoch, serial] of floors) this.floors.set(shard, [epoch, serial]);
  }

  get size(): number {
    return this.marks.size;
  }

  get shouldPrune(): boolean {
    return !this.isPruning && (this.marks.size >= this.pruneAt || this.bytes >= BYTES_MAX);
  }

  /** Returns undefined if the message is the next one from its sender. */
  check({ from, sequence, previous }: Delivery): Receipt | undefined {
    const mark = this.marks.get(from);
    if (mark !== undefined && RULES.isDuplicate(compare(sequence, mark), 0)) return 'accepted';
    if (previous !== undefined && (mark === undefined || compare(previous, mark) > 0)) return 'retry';
    if (mark !== undefined) return undefined;
    const floor = this.floors.get(shardOfId(from));
    if (floor !== undefined && compare(sequence, floor) <= 0) return 'stale';
    return this.bytes >= BYTES_MAX ? 'retry' : undefined;
  }

  set(from: string, sequence: Sequence): void {
    if (!this.marks.delete(from)) this.bytes += sizeOf(from);
    this.marks.set(from, sequence);
  }

  /** @param findDone Resolves with those of the senders whose stored outbox has no message for this entity. */
  async prune(
    findDone: (senders: readonly string[]) => Promise<readonly string[]>,
    kept: number = PRUNING.kept,
  ): Promise<void> {
    const candidates = new Map([...this.marks].slice(0, Math.max(0, this.marks.size - kept)));
    this.isPruning = true;
    for (const from of await findDone([...candidates.keys()])) {
      const mark = candidates.get(from) as Sequence;
      if (this.marks.get(from) !== mark) continue;
      const shard = shardOfId(from);
      if (compare(mark, this.floors.get(shard) ?? [0, 0]) > 0) this.floors.set(shard, mark);
      this.marks.delete(from);
      this.bytes -= sizeOf(from);
    }
    this.isPruning = false;
    this.pruneAt = this.marks.size + PRUNING.step;
  }

  writeTo(extras: Extras): void {
    extras.marks = rowsOf(this.marks);
    if (this.floors.size > 0) extras.floors = rowsOf(this.floors);
  }
}

function rowsOf<K>(sequences: ReadonlyMap<K, Sequence>): [K, number, number][] {
  const rows: [K, number, number][] = [];
  for (const [key, sequence] of sequences) rows.push([key, sequence[0], sequence[1]]);
  return rows;
}

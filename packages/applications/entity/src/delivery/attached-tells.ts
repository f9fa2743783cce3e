/**
 * The stored form of tells that do not fit in their sender's record. They are written to an attachment before their
 * handler commits, or when the record overflows. The record then lists the ranges of those that are still unacknowledged.
 */

import type { MessageContext } from '@troupe/actors';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { type Attachments, PART_BYTES } from '../data/attachments.ts';
import { escapeId, type OutboxRange, pack, type StepCall, unescapeId, unpack } from '../data/record.ts';
import { shardOfId } from '../routing/placement.ts';
import { Outgoing } from './outgoing.ts';

type Row = readonly [
  to: string,
  kind: string,
  payload: Uint8Array,
  context: MessageContext | undefined,
  stepCall?: StepCall,
];

/** The most bytes of staged rows in one save. The tells of a handler that has more are stored, and then staged in parts. */
export const STAGED_BYTES_MAX: Threshold = threshold('entity.attached-tells.stagedBytesMax', 2 ** 22, [256, 1_024]);

export class AttachedTells {
  bytes = 0;
  count = 0;
  /** How many ranges the last save has listed. */
  rangeCount = 0;
  private readonly attachments: Attachments;
  /** The unacknowledged messages of each attachment. */
  private readonly messages = new Map<string, Set<Outgoing>>();
  private cached: readonly OutboxRange[] | undefined = undefined;
  private readonly stages: (to: string) => boolean;

  constructor(attachments: Attachments, stages: (to: string) => boolean) {
    this.stages = stages;
    this.attachments = attachments;
  }

  /** Stores the tells of a handler, and resolves with them in the order in which they must be added and sent. */
  async write(all: readonly Outgoing[]): Promise<Outgoing[]> {
    const fits = all.reduce((sum, { size }) => sum + size, 0) <= STAGED_BYTES_MAX.value;
    const { staged = [], tells } = Object.groupBy(all, ({ to }) => (fits && this.stages(to) ? 'staged' : 'tells'));
    if (tells === undefined) return staged;
    // A receiver or a shard that is down then leaves few ranges behind.
    const byReceiver = [...Map.groupBy(tells, ({ to }) => to).values()].flat();
    const messages = [...Map.groupBy(byReceiver, ({ to }) => shardOfId(to)).values()].flat();
    const id = await this.store(messages);
    for (const [index, message] of messages.entries()) message.position = [id, index];
    return messages.concat(staged);
  }

  /** Stores tells that are in the record. `take` removes one from there, and returns false if it has left meanwhile. */
  async move(messages: readonly Outgoing[], take: (message: Outgoing) => boolean): Promise<void> {
    const id = await this.store(messages);
    this.messages.set(id, new Set());
    for (const [index, message] of messages.entries()) {
      if (!take(message)) continue;
      message.position = [id, index];
      this.add(id, message);
    }
  }

  private store(messages: readonly Outgoing[]): Promise<string> {
    let bytes = 0;
    const parts = [...Map.groupBy(messages, ({ size }) => Math.floor((bytes += size) / PART_BYTES.value)).values()];
    const rowOf = ({ to, kind, payload, context, stepCall }: Outgoing): Row =>
      stepCall ? [escapeId(to), kind, payload, context, stepCall] : [escapeId(to), kind, payload, context];
    return this.attachments.write(parts.length, (index) => pack(parts[index]?.map(rowOf)));
  }

  async read(ranges: readonly OutboxRange[]): Promise<Outgoing[]> {
    const messages: Outgoing[] = [];
    for (const [id, some] of Map.groupBy(ranges, ([attachment]) => attachment)) {
      const rows: Row[] = [];
      for await (const part of this.attachments.read(id)) for (const row of unpack(part) as Row[]) rows.push(row);
      for (const [, first, count, epoch, serial] of some)
        for (let offset = 0; offset < count; offset++) {
          const [to, kind, payload, context, stepCall] = rows[first + offset] as Row;
          const message = new Outgoing(unescapeId(to), kind, payload, context, stepCall);
          message.sequence = [epoch, serial + offset];
          message.position = [id, first + offset];
          messages.push(message);
        }
    }
    return messages;
  }

  add(id: string, message: Outgoing): void {
    this.messages.set(id, (this.messages.get(id) ?? new Set()).add(message));
    this.bytes += message.size;
    this.count++;
    this.cached = undefined;
  }

  delete(id: string, message: Outgoing): void {
    this.messages.get(id)?.delete(message);
    this.bytes -= message.size;
    this.count--;
    this.cached = undefined;
  }

  /** Returns the ranges for a save, and releases the attachments that have none. */
  ranges(): readonly OutboxRange[] {
    for (const [id, { size }] of this.messages)
      if (size === 0 && this.messages.delete(id)) this.attachments.release(id);
    this.cached ??= [...this.messages].flatMap(([id, messages]) => rangesOf(id, messages));
    this.rangeCount = this.cached.length;
    return this.cached;
  }
}

function rangesOf(id: string, messages: Iterable<Outgoing>): OutboxRange[] {
  const ranges: { first: number; count: number; epoch: number; serial: number }[] = [];
  for (const { position, sequence } of messages) {
    const index = position?.[1] as number;
    const [epoch, serial] = sequence;
    const last = ranges.at(-1);
    if (last?.epoch === epoch && last.first + last.count === index && last.serial + last.count === serial) last.count++;
    else ranges.push({ first: index, count: 1, epoch, serial });
  }
  return ranges.map(({ first, count, epoch, serial }) => [id, first, count, epoch, serial]);
}

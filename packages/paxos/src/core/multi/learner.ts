/**
 * The learner applies the chosen prefix of the log, compacts it, and fetches what it has missed. The node that is behind
 * drives a catch-up with one request at a time, so the sender keeps no state.
 */
import { assertDefined, type NodeId, type RequestId, type Ticks } from '@troupe/protocol';
import type { LogIndex } from '@troupe/state-machine';
import { CHOSEN, dropUpTo, type Entry, type PaxosSnapshot, type Slot, type Watermark } from './log.ts';
import type { MessageOf } from './messages.ts';
import type { Step } from './state.ts';

/** The size of a slot beyond its commands. */
export const SLOT_BYTES = 64;

/** Writes the promised ballot and the given changes. Returns the token that dependent messages must wait for. */
export function write(
  { state, out }: Step,
  entries: readonly Entry[],
  snapshot: PaxosSnapshot | null = null,
): RequestId {
  const token = state.nextToken++;
  state.writes.push(entries);
  for (const { slot, ballot, decree } of entries) {
    state.writing.set(slot, ballot);
    state.writingBytes += decree.bytes;
  }
  out.persist(token, { promised: state.log.promised, watermark: state.watermark, entries, snapshot });
  return token;
}

/** Records that the oldest write has succeeded or failed. */
export function onWritten({ state }: Step): void {
  for (const { slot, ballot, decree } of state.writes.shift() ?? []) {
    if (state.writing.get(slot) === ballot) state.writing.delete(slot);
    state.writingBytes -= decree.bytes;
  }
}

/** Whether the disk is too far behind to take more. Votes and catch-up then wait for a retransmission. */
export function isDiskBehind({ state: { writes, writingBytes, settings } }: Step): boolean {
  return writes.length > 4 * settings.windowSlots + 64 || writingBytes > 4 * settings.windowBytes;
}

/** Applies the slots that a leader's watermark proves to be chosen. */
export function advance(step: Step, watermark: Watermark): void {
  const { state, rules } = step;
  const last = rules.chosenPrefix(state.log, watermark);
  if (last === state.log.chosen) return;
  state.watermark = watermark;
  while (state.log.chosen < last) applyNext(step, null);
}

/** Applies the next slot, which must be chosen. The machine's result becomes the reply to `request`. */
export function applyNext(step: Step, request: RequestId | null): void {
  const { state, out } = step;
  const { log, settings } = state;
  const index = ++log.chosen as LogIndex;
  const { decree } = assertDefined(log.entries.get(index), 'the entry of a chosen slot');
  const time = Math.max(state.time, decree.time) as Ticks;
  state.time = time;
  const commands = decree.commands.map((data) => ({ index, time, data }));
  out.apply({ kind: 'apply', slot: index, commands }, request ?? undefined);
  state.appliedBytes += SLOT_BYTES + decree.bytes;
  const isDue =
    index - (log.snapshot?.slot ?? 0) >= settings.snapshotSlots || state.appliedBytes >= settings.snapshotBytes;
  // A large state is written less often, so that snapshots cost at most four times as much as the log.
  if (!isDue || state.taking !== null || 4 * state.appliedBytes < (log.snapshot?.data.length ?? 0)) return;
  state.appliedBytes = 0;
  state.taking = { slot: index, time };
  out.apply({ kind: 'snapshot', goesOn: false }, index);
}

export function onSnapshotTaken(step: Step, slot: RequestId, data: Uint8Array | null): void {
  const { state, out } = step;
  const { taking, log } = state;
  if (taking?.slot !== slot) return;
  if (data === null) return out.apply({ kind: 'snapshot', goesOn: true }, slot);
  state.taking = null;
  // Slots since the previous snapshot stay in memory, so that a node that is slightly behind needs no snapshot.
  dropUpTo(log, log.snapshot?.slot ?? 0);
  log.snapshot = { ...taking, data };
  write(step, [], log.snapshot);
}

/** Asks a node for the slots that it knows to be chosen, unless a recent request is unanswered. */
export function catchUp(step: Step, from: NodeId, chosen: Slot): void {
  const { state, out } = step;
  const { log, fetchedAt, receiving, settings, now } = state;
  if (chosen <= log.chosen || isDiskBehind(step)) return;
  if (fetchedAt !== null && 2 * (now - fetchedAt) < settings.electionTimeoutTicks) return;
  state.fetchedAt = now;
  const { slot, offset } = receiving?.from === from ? receiving : { slot: 0, offset: 0 };
  out.send(from, { kind: 'fetch', chosen: log.chosen, slot, offset });
}

export function onFetch({ state, out }: Step, from: NodeId, message: MessageOf<'fetch'>): void {
  const { chosen, snapshot, entries: all } = state.log;
  const { chunkBytes } = state.settings;
  if (message.chosen >= chosen) return out.ignore('a fetch of unknown slots');
  if (snapshot !== null && !all.has(message.chosen + 1)) {
    const { slot, time, data } = snapshot;
    const offset = message.slot === slot ? message.offset : 0;
    const chunk = new Uint8Array(data.subarray(offset, offset + chunkBytes));
    return out.send(from, { kind: 'snapshot', chosen, slot, time, size: data.length, offset, data: chunk });
  }
  const entries: Entry[] = [];
  for (let slot = message.chosen + 1, bytes = 0; slot <= chosen && bytes < chunkBytes; slot++) {
    const { decree } = assertDefined(all.get(slot), 'the entry of a chosen slot');
    entries.push({ slot, ballot: CHOSEN, decree });
    bytes += SLOT_BYTES + decree.bytes;
  }
  out.send(from, { kind: 'learn', chosen, entries });
}

export function onLearn(step: Step, from: NodeId, { chosen, entries }: MessageOf<'learn'>): void {
  const { state, out } = step;
  const missing = entries.filter(({ slot }) => slot > state.log.chosen);
  if (missing.length === 0) return out.ignore('slots that are known already');
  for (const entry of missing) state.log.entries.set(entry.slot, entry);
  write(step, missing);
  advance(step, state.watermark);
  state.receiving = null;
  state.fetchedAt = null;
  catchUp(step, from, chosen);
}

export function onSnapshotChunk(step: Step, from: NodeId, message: MessageOf<'snapshot'>): void {
  const { state, out } = step;
  const { slot, time, size, offset, data } = message;
  if (slot <= state.log.chosen) return out.ignore('slots that are known already');
  const isSame = (): boolean => state.receiving?.from === from && state.receiving.slot === slot;
  if (offset === 0 && !isSame()) state.receiving = { from, slot, data: new Uint8Array(size), offset };
  const { receiving } = state;
  if (!isSame() || receiving?.offset !== offset || offset + data.length > receiving.data.length)
    return out.ignore('a snapshot chunk out of order');
  receiving.data.set(data, offset);
  receiving.offset += data.length;
  if (receiving.offset === receiving.data.length) {
    const snapshot = { slot, time, data: receiving.data };
    restore(step, snapshot);
    write(step, [], snapshot);
  }
  state.fetchedAt = null;
  catchUp(step, from, message.chosen);
}

export function restore({ state, out }: Step, snapshot: PaxosSnapshot): void {
  state.log.snapshot = snapshot;
  state.log.chosen = snapshot.slot;
  dropUpTo(state.log, snapshot.slot);
  state.time = snapshot.time;
  state.appliedBytes = 0;
  state.taking = null;
  state.receiving = null;
  out.apply({ kind: 'restore', data: snapshot.data });
}

/** A member's disk writes, and the messages that must wait for them. */
import { assert, assertDefined, type NodeId } from '@troupe/protocol';
import { asCoreData, rangeOf } from '@troupe/state-machine/internal';
import { type Entry, type LogIndex, type LogSnapshot, weightOf } from '../log/entry.ts';
import { lastIndexOf, lastTermOf, sliceFrom, termAt } from '../log/log.ts';
import type { RaftMessage } from '../messages/messages.ts';
import type { Step } from '../state.ts';
import { appendBegun, type Write, type WriteKind, writeBegun, writeEnded, writeFailed } from './disk.ts';

const NOWHERE = 0 as LogIndex;

export function writeIdentity({ state, out, now }: Step): void {
  const { settings, bootstrap, joinedAfter, volatile } = state;
  const { cluster, self } = settings;
  out.persist('identity', { kind: 'identity', cluster, self, bootstrap, joinedAfter });
  writeBegun(volatile.disk, 'identity', NOWHERE, now);
}

/** Writes the term and vote. Each record is complete, so waiting for the latest one is enough. */
export function writeHardState({ state, out, now }: Step): void {
  const { durable, volatile } = state;
  assert(durable.term >= lastTermOf(durable.log), 'no entry from a later term', { term: durable.term });
  out.persist('hard-state', { kind: 'hard-state', term: durable.term, vote: durable.vote });
  writeBegun(volatile.disk, 'hard-state', NOWHERE, now);
}

/** Writes entries that are in the log from `first` on. */
export function writeEntries({ state, out, now }: Step, first: LogIndex, entries: readonly Entry[]): void {
  // Log Matching: a log has no gaps.
  const previousTerm = assertDefined(termAt(state.durable.log, (first - 1) as LogIndex), 'the previous entry');
  out.persist('append', { kind: 'append', index: first, previousTerm, entries });
  state.volatile.appendedAt = now;
  let bytes = 0;
  for (const entry of entries) bytes += weightOf(entry);
  appendBegun(state.volatile.disk, first, (first + entries.length - 1) as LogIndex, now, bytes);
}

/** Writes the bytes from `offset` to `end` of this member's own log snapshot. */
export function writeSnapshotPart(
  { state, out, now }: Step,
  { lastIncludedIndex, lastIncludedTerm }: Pick<LogSnapshot, 'lastIncludedIndex' | 'lastIncludedTerm'>,
  whole: Uint8Array,
  offset: number,
  end: number,
): void {
  out.persist('log-snapshot-part', {
    kind: 'log-snapshot-part',
    lastIncludedIndex,
    lastIncludedTerm,
    size: whole.length,
    offset,
    data: asCoreData(rangeOf(whole, offset, end)),
  });
  writeBegun(state.volatile.disk, 'log-snapshot-part', lastIncludedIndex, now);
}

export function writeSnapshot({ state, out, now }: Step, snapshot: LogSnapshot): void {
  out.persist('log-snapshot', { kind: 'log-snapshot', snapshot });
  writeBegun(state.volatile.disk, 'log-snapshot', snapshot.lastIncludedIndex, now);
}

/**
 * Sends a message that depends on the term or vote, once they are durable. Otherwise a member could vote for A, crash
 * before the write, and vote for B in the same term.
 */
export function sendWhenDurable({ state, out, rules }: Step, to: NodeId, message: RaftMessage): void {
  const after = rules.promiseWaitsFor(state.volatile.disk);
  if (after === undefined) out.send(to, message);
  else out.send(to, message, after);
}

export function onWriteEnded(step: Step, kind: WriteKind): Write {
  const write = writeEnded(step.state.volatile.disk, kind);
  endFailure(step);
  return write;
}

export function onWriteFailed({ state, out }: Step, kind: WriteKind, reason: string): void {
  writeFailed(state.volatile.disk, kind, reason);
  out.setTimer('retry', state.settings.heartbeatTicks);
}

/** Rewrites everything that is not durable, once no write is in progress. */
export function onRetry(step: Step): void {
  const { state, out } = step;
  const { durable, volatile, settings } = state;
  const { disk } = volatile;
  endFailure(step);
  if (disk.failure === null) return;
  out.setTimer('retry', settings.heartbeatTicks);
  if (disk.writes.length > 0) return;
  if (!disk.isIdentified) return writeIdentity(step);
  if (!disk.isHardStateDurable) writeHardState(step);
  const { snapshot, log } = durable;
  if (snapshot !== null && snapshot.lastIncludedIndex > disk.snapshotIndex) writeSnapshot(step, snapshot);
  const last = lastIndexOf(log);
  for (let first = Math.max(disk.durableIndex, log.base.index) + 1; first <= last;) {
    const entries = sliceFrom(log, first as LogIndex, settings.appendEntriesMax, settings.appendBytesMax);
    writeEntries(step, first as LogIndex, entries);
    first += entries.length;
  }
}

function endFailure({ state, out }: Step): void {
  const { disk } = state.volatile;
  if (disk.failure === null || !isAllDurable(state)) return;
  disk.failure = null;
  out.cancelTimer('retry');
}

function isAllDurable({ durable, volatile }: Step['state']): boolean {
  const { disk } = volatile;
  if (!disk.isIdentified || !disk.isHardStateDurable || disk.writes.length > 0) return false;
  const snapshotIndex = durable.snapshot?.lastIncludedIndex ?? 0;
  return disk.snapshotIndex >= snapshotIndex && disk.durableIndex >= lastIndexOf(durable.log);
}

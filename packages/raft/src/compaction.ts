/**
 * Log snapshots of this member's own machine: asked for at one index, written down, and then the entries before it are
 * dropped. The machine answers on a later step, maybe after more was applied, so the index goes with the question. @paper Raft §7
 *
 * A log snapshot costs a thread and its disk time. So that a quorum is always free of that, voters take turns, at places of the
 * log that are spread evenly: each knows from the last log snapshot, its own or another's, how far the log had come there.
 */
import { assert, assertDefined, type RequestId } from '@troupe/protocol';
import { configurationAt } from './configurations.ts';
import type { LogIndex, LogSnapshot } from './entry.ts';
import { compactTo, retainedAfter, termAt, timeAt } from './log.ts';
import { configurationOf, isBlind } from './members.ts';
import { RAFT_NUMBERS_MAX } from './message-check.ts';
import { writeSnapshot, writeSnapshotPart } from './persistence.ts';
import { refuse, refuseForDisk } from './refusal.ts';
import type { Settings } from './settings.ts';
import type { RaftState, Step, TakingSnapshot } from './state.ts';
import { endSparing } from './thrift.ts';

/** A part on its way to the disk is as many chunks as go to another member: a disk takes more at once, and each waits for a sync. */
const CHUNKS_PER_PART = 16;
/** Requests that wait for one log snapshot; more are refused. */
export const WAITING_SNAPSHOT_REQUESTS_MAX = 64;

export function onTakeSnapshot(step: Step, id: RequestId | null): void {
  const { state, out } = step;
  const { durable, volatile } = state;
  const { lastApplied, taking } = volatile;
  if (taking !== null) {
    if (taking.requests.length >= WAITING_SNAPSHOT_REQUESTS_MAX) {
      const expected = `at most ${WAITING_SNAPSHOT_REQUESTS_MAX} requests that wait for it, got one more`;
      return refuse(step, id, 'too-many-outstanding', expected);
    }
    if (id !== null) taking.requests.push(id);
    return;
  }
  if (volatile.disk.failure !== null) return refuseForDisk(step, id, volatile.disk.failure);
  const known = durable.snapshot?.lastIncludedIndex ?? 0;
  if (lastApplied <= known) return out.reply(id, { kind: 'snapshot-taken', lastIncludedIndex: known as LogIndex });
  if (!knowsConfiguration(step))
    return refuse(step, id, 'not-for-this-role', 'a member that has heard who is in its cluster, got one that has not');
  take(step, id);
}

/** What an entry adds to the progress of the log. By `snapshotEntries` of them, or by `snapshotBytes`, it comes once round. */
export function progressBy({ snapshotEntries, snapshotBytes }: Settings, weight: number): number {
  if (snapshotBytes === 0) return 1;
  return snapshotEntries === 0 ? weight : Math.max(weight, Math.ceil(snapshotBytes / snapshotEntries));
}

/** The log has come to this member's turn since the last. */
export function takeSnapshotIfDue(step: Step): void {
  const { volatile, settings } = step.state;
  if (settings.snapshotEntries === 0 || volatile.taking !== null || volatile.disk.failure !== null) return;
  const round = roundOf(settings);
  const { voters } = configurationOf(step);
  const place = Math.max(0, voters.indexOf(settings.self));
  const before = (phaseOf(step.state) + Math.floor((round * place) / voters.length)) % round;
  if (before + volatile.progress >= round && knowsConfiguration(step)) take(step, null);
}

const roundOf = ({ snapshotEntries, snapshotBytes }: Settings): number => snapshotBytes || snapshotEntries;
const phaseOf = ({ durable }: RaftState): number => durable.snapshot?.phase ?? 0;

/**
 * 1. A new member gets the log from its first entry on, and of those that it bootstrapped with the cluster knows nothing until
 * an entry says who is in it; 2. before that it takes a log snapshot, with nobody in it; 3. it leads, and sends that to one that
 * lags, which takes it for malformed, and lags for ever.
 */
function knowsConfiguration({ state }: Step): boolean {
  const { configurations, lastApplied } = state.volatile;
  return configurationAt(configurations, lastApplied).configuration.voters.length > 0;
}

/** The machine has given its state, as it was at that index; or nothing yet: then it is asked again, behind whatever has come. */
export function onSnapshotData(step: Step, index: number, data: Uint8Array | null): void {
  const { taking } = step.state.volatile;
  if (taking?.lastIncludedIndex !== index || taking.data !== null) return;
  if (data === null) return step.out.apply({ kind: 'snapshot', goesOn: true }, `snapshot ${index}`);
  // Nothing at all is what a witness has.
  assert(data.length > 0, 'a machine whose state has at least one byte', { index });
  write(step, taking, data);
}

/** A log snapshot of this member's own is durable: the entries before it may go. */
export function onSnapshotDurable(step: Step, index: LogIndex): boolean {
  const { state, out } = step;
  const { durable, volatile, settings } = state;
  const { taking } = volatile;
  if (taking === null || taking.data === null || taking.lastIncludedIndex !== index) return false;
  const { requests, progress, written: _written, ...snapshot } = taking;
  volatile.taking = null;
  durable.snapshot = snapshot as LogSnapshot;
  volatile.progress -= progress;
  // What spares wait for may go now, and they would need the whole log snapshot for it.
  if (state.leadership?.sparingSince != null) endSparing(step, state.leadership);
  compactTo(durable.log, retainedAfter(durable.log, index, settings.retainedEntries, settings.retainedBytes));
  out.indicate({ kind: 'log-snapshot-taken', lastIncludedIndex: index });
  for (const id of requests) out.reply(id, { kind: 'snapshot-taken', lastIncludedIndex: index });
  return true;
}

/** It could not be written. Nothing is lost: the log stays, and another is taken in time. */
export function abandonSnapshot(step: Step): void {
  const { volatile } = step.state;
  const { taking } = volatile;
  if (taking === null || taking.data === null) return;
  volatile.taking = null;
  for (const id of taking.requests) refuse(step, id, 'disk-failed', 'a disk that writes, got one that has failed');
}

/** One from the leader goes further: what the machine still gives is of no use. */
export function overtakeSnapshot({ state, out }: Step, lastIncludedIndex: LogIndex): void {
  const { taking } = state.volatile;
  if (taking === null) return;
  state.volatile.taking = null;
  for (const id of taking.requests) out.reply(id, { kind: 'snapshot-taken', lastIncludedIndex });
}

function take(step: Step, id: RequestId | null): void {
  const { state, out } = step;
  const { durable, volatile } = state;
  const { lastApplied, configurations, progress } = volatile;
  const taking: TakingSnapshot = {
    lastIncludedIndex: lastApplied,
    lastIncludedTerm: assertDefined(termAt(durable.log, lastApplied), 'the last applied entry, or the base'),
    time: assertDefined(timeAt(durable.log, lastApplied), 'the last applied entry, or the base'),
    // Not by the round: of members that had come round unequally often, two would go together once a round is longer.
    phase: (phaseOf(state) + progress) % RAFT_NUMBERS_MAX,
    configuration: configurationAt(configurations, lastApplied).configuration,
    progress,
    data: null,
    written: 0,
    requests: id === null ? [] : [id],
  };
  volatile.taking = taking;
  if (isBlind(step)) write(step, taking, new Uint8Array(0));
  else out.apply({ kind: 'snapshot', goesOn: false }, `snapshot ${lastApplied}`);
}

function write(step: Step, taking: TakingSnapshot, data: Uint8Array): void {
  taking.data = data;
  writeOn(step, taking, data);
}

/** Part after part, each once the one before is durable; the last comes with the record of the whole. */
function writeOn(step: Step, taking: TakingSnapshot, data: Uint8Array): void {
  const { lastIncludedIndex, lastIncludedTerm, time, phase, configuration, written } = taking;
  const end = written + CHUNKS_PER_PART * step.state.settings.snapshotChunkBytes;
  if (end >= data.length)
    return writeSnapshot(step, { lastIncludedIndex, lastIncludedTerm, time, phase, configuration, data });
  taking.written = end;
  writeSnapshotPart(step, taking, data, written, end);
}

/** A part of the log snapshot with that last index. */
export function onPartDurable(step: Step, index: LogIndex): void {
  const { taking } = step.state.volatile;
  if (taking?.lastIncludedIndex === index && taking.data !== null) writeOn(step, taking, taking.data);
}

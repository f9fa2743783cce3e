/** The leader's side of log replication. @paper Raft §5.3 */
import { assert, type NodeId, type Ticks } from '@troupe/protocol';
import { type Entry, type LogIndex, type Term, weightOf } from '../log/entry.ts';
import { lastIndexOf, lastIndexUpToTerm, lastTimeOf, sliceFrom, termAt } from '../log/log.ts';
import { sendChunk } from '../log/snapshot-transfer.ts';
import { configurationsAppended } from '../membership/configurations.ts';
import type { AppendEntries, AppendEntriesReply } from '../messages/messages.ts';
import type { Leadership, RaftState, Step } from '../state.ts';
import { writeEntries } from '../storage/persistence.ts';
import {
  becomeProbe,
  becomeReplicate,
  becomeSnapshot,
  entriesSent,
  matched,
  maySend,
  mismatched,
  type Progress,
  type Share,
} from './progress.ts';

const NOWHERE = 0 as LogIndex;
const NEVER = 0 as Term;

/**
 * Returns log time: its value when this leader was elected, plus the time since on the leader's clock. It never
 * decreases.
 */
export function logTime({ state, now }: Step, { timeBase, startedAt }: Leadership): Ticks {
  return Math.max(lastTimeOf(state.durable.log), timeBase + now - startedAt) as Ticks;
}

/**
 * Appends entries to the leader's log. The disk write runs in parallel with replication, and the leader counts itself
 * towards the quorum only once the write is durable.
 *
 * @paper Raft §5.3; Ongaro's thesis §10.2.1
 */
export function appendOwn(step: Step, leadership: Leadership, entries: readonly Entry[]): void {
  const { durable, volatile } = step.state;
  const first = (lastIndexOf(durable.log) + 1) as LogIndex;
  assert(step.state.leadership === leadership, 'only the leader to create entries', { first });
  writeEntries(step, first, entries);
  for (const entry of entries) {
    assert(entry.term === durable.term, 'a leader to create entries of its own term');
    durable.log.entries.push(entry);
    leadership.uncommittedBytes += weightOf(entry);
  }
  configurationsAppended(volatile.configurations, entries, first);
}

export function replicate(step: Step, leadership: Leadership): void {
  for (const peer of leadership.peers) sendEntries(step, peer);
}

/** Sends new entries to the peers that only receive durable entries, or only committed ones. */
export function sendShare(step: Step, { peers }: Leadership, share: Share): void {
  for (const peer of peers) if (peer.gets === share) sendEntries(step, peer);
}

/** Sends as many messages with entries as the window allows. */
export function sendEntries(step: Step, peer: Progress): void {
  const { state, out } = step;
  const { settings, durable } = state;
  const { log } = durable;
  const last = lastOf(state, peer.gets);
  while (peer.nextIndex <= last && maySend(peer, settings.window)) {
    const prevLogIndex = (peer.nextIndex - 1) as LogIndex;
    const prevLogTerm = termAt(log, prevLogIndex);
    if (prevLogTerm === undefined) return sendSnapshot(step, peer);
    const most = out.buggify('raft: one entry a message') ? 1 : settings.appendEntriesMax;
    const entriesMax = Math.min(most, last - prevLogIndex);
    const entries = sliceFrom(log, peer.nextIndex, entriesMax, settings.appendBytesMax);
    let bytes = 0;
    for (const entry of entries) bytes += entry.bytes;
    send(step, peer, prevLogIndex, prevLogTerm, peer.gets === 'durable' ? entries.map(blank) : entries);
    entriesSent(peer, (prevLogIndex + entries.length) as LogIndex, bytes);
  }
}

function lastOf({ durable, volatile }: RaftState, share: Share): LogIndex {
  if (share === 'appended') return lastIndexOf(durable.log);
  return share === 'durable' ? volatile.disk.durableIndex : volatile.commitIndex;
}

/**
 * Sends a heartbeat. It refers to the last entry sent, so a follower that missed that entry rejects it, which also
 * recovers a lost probe. If that entry has been compacted, the heartbeat only announces the leader.
 *
 * @param quiesce asks the follower to quiesce
 */
export function sendHeartbeat(step: Step, peer: Progress, quiesce = false): void {
  const prevLogIndex = (peer.state === 'snapshot' ? NOWHERE : peer.nextIndex - 1) as LogIndex;
  const prevLogTerm = prevLogIndex === 0 ? NEVER : termAt(step.state.durable.log, prevLogIndex);
  // Use a fresh array. Many groups' heartbeats share a message, and a message with a repeated object is slow to decode.
  if (prevLogTerm === undefined) send(step, peer, NOWHERE, NEVER, []);
  else send(step, peer, prevLogIndex, prevLogTerm, [], quiesce);
}

export function sendHeartbeats(step: Step, leadership: Leadership): void {
  for (const peer of leadership.peers) sendHeartbeat(step, peer);
}

/**
 * Recovers from losses that a heartbeat cannot fix: an unanswered snapshot chunk, and lost entries that have since been
 * compacted.
 */
export function repair(step: Step, leadership: Leadership): void {
  const { log } = step.state.durable;
  for (const peer of leadership.peers) {
    // A transfer that has not begun switches to the latest snapshot, if the entries after its own are gone.
    const isCompacted = termAt(log, (peer.nextIndex - 1) as LogIndex) === undefined;
    if (isCompacted && peer.offset === 0) sendSnapshot(step, peer);
    else if (peer.state === 'snapshot') peer.chunkRound ??= leadership.round;
  }
}

/**
 * Updates a peer's progress from its reply. Returns true if the peer has stored more, so that more may be committable.
 */
export function takeReply(step: Step, peer: Progress, message: AppendEntriesReply): boolean {
  const { state, out } = step;
  const { log } = state.durable;
  const { success, matchIndex, prevLogIndex, hintIndex, hintTerm } = message;
  if (!success) {
    const equalIndex = lastIndexUpToTerm(log, hintIndex, hintTerm);
    if (!mismatched(peer, prevLogIndex, equalIndex)) out.ignore('a refusal of what was sent earlier');
    return false;
  }
  if (Math.max(matchIndex, hintIndex) > lastIndexOf(log)) {
    out.ignore('an acknowledgement of more than there is');
    return false;
  }
  const hasAdvanced = matched(peer, matchIndex);
  if (peer.state === 'probe') peer.isPaused = false;
  if (peer.state === 'probe' && hintIndex >= peer.nextIndex - 1) becomeReplicate(peer, hintIndex);
  if (peer.state === 'snapshot') leaveSnapshot(step, peer);
  return hasAdvanced;
}

function send(
  step: Step,
  peer: Progress,
  prevLogIndex: LogIndex,
  prevLogTerm: Term,
  entries: readonly Entry[],
  quiesce = false,
): void {
  const { state, out } = step;
  const { durable, volatile, leadership } = state;
  const leaderCommit = volatile.commitIndex;
  peer.toldCommit = leaderCommit;
  const round = leadership?.round ?? 0;
  const message: AppendEntries = {
    kind: 'append-entries',
    term: durable.term,
    prevLogIndex,
    prevLogTerm,
    entries,
    leaderCommit,
    round,
  };
  out.send(peer.node, quiesce ? { ...message, quiesce } : message);
}

/** Switches to sending the log snapshot, because the entries that the peer needs have been compacted. */
function sendSnapshot(step: Step, peer: Progress): void {
  const { snapshot } = step.state.durable;
  if (snapshot === null) return;
  becomeSnapshot(peer, snapshot);
  sendChunk(step, peer);
}

/**
 * Leaves the snapshot state if the peer has caught up with it. The entries after it may have been compacted in the
 * meantime.
 */
function leaveSnapshot({ state }: Step, peer: Progress): void {
  const { matchIndex, snapshot } = peer;
  if (termAt(state.durable.log, matchIndex) !== undefined) becomeReplicate(peer, matchIndex);
  else if (snapshot === null || matchIndex >= snapshot.lastIncludedIndex)
    becomeProbe(peer, (matchIndex + 1) as LogIndex);
}

/** A witness receives a command's index and term, but not its data. */
function blank(entry: Entry): Entry {
  return entry.kind === 'command' ? { ...entry, bytes: 0, data: null } : entry;
}

export function peerOf({ peers }: Leadership, node: NodeId): Progress | undefined {
  for (const peer of peers) if (peer.node === node) return peer;
  return undefined;
}

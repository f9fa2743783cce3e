/**
 * Linearizable reads without a log entry. The leader answers at its commit index after a heartbeat round, started after
 * the read arrived, has confirmed its leadership. Many reads share a round, and a lease makes the round unnecessary. A
 * follower asks the leader for the index, and answers once it has applied it.
 *
 * @paper Raft §8; Ongaro's thesis §6.4 (ReadIndex), §6.4.1 (leases)
 */
import { assert, type NodeId, type RequestId } from '@troupe/protocol';
import { jointCommittedIndex, jointVoteResult } from '@troupe/quorum';
import type { LogIndex } from '../log/entry.ts';
import { lastIndexOf, termAt } from '../log/log.ts';
import { configurationOf, isBlind, isMember } from '../membership/member-roles.ts';
import type { ReadIndex, ReadIndexReply } from '../messages/messages.ts';
import type { Progress } from '../replication/progress.ts';
import { peerOf, sendHeartbeat } from '../replication/replication.ts';
import { endThrifty } from '../replication/thrifty.ts';
import type { LeaderRead, Leadership, LocalRead, Step } from '../state.ts';
import { reject, rejectForDisk } from './rejection.ts';
import type { RaftRequest } from './requests.ts';

type ReadRequest = Extract<RaftRequest, { kind: 'read' }>;

/** How many batches of reads are numbered before a new nonce is drawn. */
const BATCHES = 2 ** 22;
const NONCES = 2 ** 30;
/** A peer that has missed this many rounds gets only the regular heartbeats. */
const UNANSWERED_MAX = 64;

export function onRead(step: Step, id: RequestId | null, { queries, consistency, tellsNext }: ReadRequest): void {
  const { state } = step;
  const { volatile, settings, leadership } = state;
  if (isBlind(step)) return rejectOnWitness(step, id);
  const isLease = consistency === 'lease';
  if (isLease && settings.leaseTicks === null)
    return reject(step, id, 'no-lease', 'Lease reads are off. Set the option leaseReads.');
  if (tellsNext === true) {
    if (!isMember(configurationOf(step), settings.self))
      return reject(step, id, 'not-for-this-role', 'This node is not a member, so it receives no further entries.');
    volatile.isNextAwaited = true;
  }
  const read: LocalRead = { id, queries, isLease };
  if (consistency === 'stale') return answer(step, [read]);
  if (leadership !== null) {
    if (isLease && holdsLease(step, leadership)) return answer(step, [read]);
    if (isLease && !mayHoldLease(step, leadership)) return rejectWithoutLease(step, id, leadership);
    if (leadership.reads.length >= settings.waitingReadsMax) return rejectAsOverloaded(step, id);
    return waitForRound(step, leadership, read);
  }
  const { gathered, asked, confirmed } = volatile.reads;
  // A member with a failing disk accepts no entries, so the read would wait forever. It also does not campaign, which
  // may be why there is no leader.
  if (volatile.disk.failure !== null) return rejectForDisk(step, id, volatile.disk.failure);
  if (volatile.leader === null) return reject(step, id, 'not-leader', 'This member knows no leader.');
  if (gathered.length + asked.length + confirmed.length >= settings.waitingReadsMax)
    return rejectAsOverloaded(step, id);
  gathered.push(read);
  if (asked.length === 0) askLeader(step);
}

/** Handles a follower's request for the read index. */
export function onReadIndex(step: Step, from: NodeId, { id, isLease }: ReadIndex): void {
  const { state, out } = step;
  const { leadership } = state;
  if (leadership === null) return out.ignore('a read index asked of one that does not lead');
  const peer = peerOf(leadership, from);
  if (peer === undefined) return out.ignore('a read index asked by a stranger');
  // The follower answers only once it has everything that is committed.
  if (peer.isSpare) endThrifty(step, leadership);
  if (isLease && holdsLease(step, leadership)) return answerRemote(step, from, id, state.volatile.commitIndex);
  // Ignore a repeated request. Moving it to the next round each time could starve it.
  if (leadership.reads.some(({ of }) => 'node' in of && of.node === from && of.readId === id)) return;
  // Keep one batch per follower. A newer batch replaces one that the follower has given up.
  leadership.reads = leadership.reads.filter(({ of }) => !('node' in of && of.node === from));
  waitForRound(step, leadership, { node: from, readId: id });
}

/** Handles the leader's reply to this member's batch of reads. @returns the commit index that the reply implies */
export function onReadIndexReply(step: Step, from: NodeId, { id, readIndex }: ReadIndexReply): LogIndex {
  const { durable, volatile } = step.state;
  const { reads, leader, matchedIndex, commitIndex } = volatile;
  if (from !== leader || id !== reads.id || reads.asked.length === 0) {
    step.out.ignore('a read index that nobody waits for');
    return commitIndex;
  }
  for (const read of reads.asked) reads.confirmed.push({ index: readIndex, read });
  reads.asked = [];
  step.out.cancelTimer('read');
  if (reads.gathered.length > 0) askLeader(step);
  answerConfirmed(step);
  // The leader has committed `readIndex`, and this log matches the leader's up to `matchedIndex`.
  return Math.min(readIndex, matchedIndex, lastIndexOf(durable.log)) as LogIndex;
}

/** Repeats the request, because it or its reply may have been lost. */
export function onReadTimeout(step: Step): void {
  if (step.state.volatile.reads.asked.length > 0) sendReadIndexRequest(step);
}

/** Answers the reads whose index has now been applied. */
export function answerConfirmed(step: Step): void {
  const { reads, lastApplied } = step.state.volatile;
  if (reads.confirmed.length === 0) return;
  const ready = reads.confirmed.filter(({ index }) => index <= lastApplied);
  if (ready.length === 0) return;
  reads.confirmed = reads.confirmed.filter(({ index }) => index > lastApplied);
  answer(
    step,
    ready.map(({ read }) => read),
  );
}

/** Assigns an index to the reads that arrived before the leader had committed an entry of its term. */
export function onTermCommitted(step: Step, leadership: Leadership): void {
  let isWaiting = false;
  for (const read of leadership.reads) {
    if (read.index !== null) continue;
    read.index = step.state.volatile.commitIndex;
    read.round = leadership.round + 1;
    isWaiting = true;
  }
  if (isWaiting) beginRound(step, leadership);
}

/** Confirms rounds and renews the lease after a peer has answered a round. */
export function onRoundAnswered(step: Step, leadership: Leadership): void {
  if (step.state.settings.leaseTicks !== null) renewLease(step, leadership);
  const confirmed = roundOfQuorum(step, leadership, () => true);
  if (confirmed <= leadership.confirmedRound) return;
  leadership.confirmedRound = confirmed;
  answerRound(step, leadership);
  beginRound(step, leadership);
}

function roundOfQuorum(step: Step, { peers, round }: Leadership, counts: (peer: Progress) => boolean): number {
  const { settings } = step.state;
  const { voters, outgoing } = configurationOf(step);
  return jointCommittedIndex(voters, outgoing, (node) => {
    if (node === settings.self) return round;
    for (const peer of peers) if (peer.node === node) return counts(peer) ? peer.round : 0;
    return 0;
  });
}

/** Only peers whose stickiness lasts as long as the lease count towards it. */
function renewLease(step: Step, leadership: Leadership): void {
  const { lease } = leadership;
  const confirmed = roundOfQuorum(step, leadership, (peer) => isShielding(step, peer));
  if (confirmed < lease.roundMin) return;
  const sent = lease.sent.findLast(({ round }) => round <= confirmed);
  if (sent === undefined) return;
  lease.startedAt = sent.at;
  lease.sent = lease.sent.filter(({ round }) => round > confirmed);
}

function isShielding({ state }: Step, { shieldTicks }: Progress): boolean {
  return shieldTicks !== null && shieldTicks >= state.settings.electionTimeoutTicks;
}

/** Returns false if too many voters are known to lack the stickiness that a lease needs. */
function mayHoldLease(step: Step, { peers }: Leadership): boolean {
  const { voters, outgoing } = configurationOf(step);
  const isOpen = (node: NodeId): boolean => {
    const peer = peers.find((each) => each.node === node);
    return peer === undefined || peer.shieldTicks === null || isShielding(step, peer);
  };
  return jointVoteResult(voters, outgoing, isOpen) === 'won';
}

/** Starts a round with a regular heartbeat if leases are on, reads are waiting or a chunk is unanswered. */
export function beginHeartbeatRound(step: Step, leadership: Leadership): void {
  const { reads, round, peers } = leadership;
  // The answer to a new round shows whether a snapshot chunk was lost.
  const isNeeded =
    step.state.settings.leaseTicks !== null ||
    reads.some((read) => read.round > round) ||
    peers.some((peer) => peer.state === 'snapshot' && peer.chunkRound == null);
  if (isNeeded) nextRound(step, leadership);
}

function holdsLease({ state, rules, now }: Step, { lease }: Leadership): boolean {
  const { settings, volatile, durable } = state;
  if (settings.leaseTicks === null) return false;
  const isReady = rules.mayServeReads(termAt(durable.log, volatile.commitIndex), durable.term);
  return isReady && rules.holdsLease(lease, settings.leaseTicks, now);
}

/** Replies with the machine's answers, which are in query order. */
export function onAnswered({ state, out }: Step, answers: readonly unknown[]): void {
  const batch = state.volatile.answering.shift();
  let offset = 0;
  for (const { id, count } of batch?.reads ?? []) {
    out.reply(id, { kind: 'read', index: batch?.index as LogIndex, answers: answers.slice(offset, offset + count) });
    offset += count;
  }
}

function waitForRound(step: Step, leadership: Leadership, of: LeaderRead['of']): void {
  const { durable, volatile } = step.state;
  const isReady = step.rules.mayServeReads(termAt(durable.log, volatile.commitIndex), durable.term);
  // The round must start after the read arrived, so a round in progress does not count.
  leadership.reads.push({ of, index: isReady ? volatile.commitIndex : null, round: leadership.round + 1 });
  if (isReady) beginRound(step, leadership);
}

/** Only one round is in progress at a time. Reads that arrive meanwhile share the next. */
function beginRound(step: Step, leadership: Leadership): void {
  const { reads, round, confirmedRound } = leadership;
  if (confirmedRound < round || !reads.some((read) => read.index !== null && read.round > round)) return;
  nextRound(step, leadership);
  for (const peer of leadership.peers) if (leadership.round - peer.round <= UNANSWERED_MAX) sendHeartbeat(step, peer);
  // A single voter is its own quorum.
  onRoundAnswered(step, leadership);
}

function nextRound({ state, now }: Step, leadership: Leadership): void {
  const { lease } = leadership;
  leadership.round++;
  const { leaseTicks } = state.settings;
  // Keep one record per tick and drop expired ones, so that there are never more than `leaseTicks`.
  if (leaseTicks === null || lease.sent.at(-1)?.at === now) return;
  if (lease.sent[0] !== undefined && lease.sent[0].at + leaseTicks <= now) lease.sent.shift();
  lease.sent.push({ round: leadership.round, at: now });
}

function answerRound(step: Step, leadership: Leadership): void {
  const { confirmedRound } = leadership;
  const ready = leadership.reads.filter(({ index, round }) => index !== null && round <= confirmedRound);
  if (ready.length === 0) return;
  leadership.reads = leadership.reads.filter(({ index, round }) => index === null || round > confirmedRound);
  const local: LocalRead[] = [];
  for (const { of, index } of ready) {
    assert((index as LogIndex) <= step.state.volatile.lastApplied, 'a read to follow its index', { index });
    if ('queries' in of) local.push(of);
    else answerRemote(step, of.node, of.readId, index as LogIndex);
  }
  if (local.length > 0) answer(step, local);
}

function answerRemote({ state, out }: Step, node: NodeId, id: number, readIndex: LogIndex): void {
  out.send(node, { kind: 'read-index-reply', term: state.durable.term, id, readIndex });
}

function answer(step: Step, reads: readonly LocalRead[]): void {
  const { state, out } = step;
  const { volatile } = state;
  if (isBlind(step)) {
    for (const { id } of reads) rejectOnWitness(step, id);
    return;
  }
  const queries = reads.length === 1 ? (reads[0] as LocalRead).queries : reads.flatMap((read) => read.queries);
  volatile.answering.push({
    index: volatile.lastApplied,
    reads: reads.map(({ id, queries: { length } }) => ({ id, count: length })),
  });
  out.apply({ kind: 'query', queries }, 'query');
}

function askLeader(step: Step): void {
  const { reads } = step.state.volatile;
  reads.asked = reads.gathered;
  reads.gathered = [];
  reads.id = nextId(step);
  sendReadIndexRequest(step);
}

function sendReadIndexRequest({ state, out }: Step): void {
  const { volatile, durable, settings } = state;
  const { reads, leader } = volatile;
  if (leader === null) return;
  const isLease = reads.asked.every((read) => read.isLease);
  out.send(leader, { kind: 'read-index', term: durable.term, id: reads.id, isLease });
  out.setTimer('read', settings.heartbeatTicks);
}

/**
 * A reply to an earlier incarnation may carry a stale index, so it must not match a current id. A restarted or rejoined
 * member therefore draws a random nonce for its ids.
 */
function nextId({ state, out }: Step): number {
  const { reads } = state.volatile;
  const sequence = (reads.id + 1) % BATCHES;
  const isFirstIncarnation = !state.isRestarted && state.joinedAfter === undefined;
  if (reads.nonce === null || sequence === 0)
    reads.nonce = isFirstIncarnation ? 0 : out.choose('nonce of reads', NONCES);
  return reads.nonce * BATCHES + sequence;
}

function rejectOnWitness(step: Step, id: RequestId | null): void {
  reject(step, id, 'not-for-this-role', 'A witness has no state machine and cannot answer reads.');
}

function rejectWithoutLease(step: Step, id: RequestId | null, { peers }: Leadership): void {
  const { electionTimeoutTicks } = step.state.settings;
  const others = peers
    .filter((peer) => !isShielding(step, peer))
    .map(({ node, shieldTicks }) => `${node} (${shieldTicks ?? 'unknown'})`);
  reject(
    step,
    id,
    'no-lease',
    `A lease needs a quorum with leaseReads on and electionTimeoutTicks of at least ${electionTimeoutTicks}. These members have less: ${others.join(', ')}.`,
  );
}

function rejectAsOverloaded(step: Step, id: RequestId | null): void {
  const { waitingReadsMax } = step.state.settings;
  reject(step, id, 'too-many-outstanding', `${waitingReadsMax} reads are already waiting at this member.`);
}

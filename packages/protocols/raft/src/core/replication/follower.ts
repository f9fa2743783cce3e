/** The follower's side of log replication. @paper Raft §5.3 */
import { assert, type NodeId } from '@troupe/protocol';
import { becomeFollower, putOffElection, setLeader } from '../election/roles.ts';
import type { Entry, LogIndex, Term } from '../log/entry.ts';
import { appendTo, lastIndexOf, lastIndexUpToTerm, termAt, truncateFrom } from '../log/log.ts';
import { configurationsAppended } from '../membership/configurations.ts';
import { isBlank } from '../membership/member-roles.ts';
import type { AppendEntries, AppendEntriesReply } from '../messages/messages.ts';
import type { Step } from '../state.ts';
import { sendWhenDurable, writeEntries } from '../storage/persistence.ts';
import { quiesceFollower } from './quiescence.ts';

/** Accepts `from` as the leader of this term. Returns false if the term already has another leader. */
export function acceptLeader(step: Step, from: NodeId): boolean {
  const { state, out } = step;
  const { volatile, durable } = state;
  if (volatile.role === 'leader' || (volatile.leader !== null && volatile.leader !== from)) {
    out.ignore('a second leader in one term');
    return false;
  }
  if (volatile.role === 'candidate' || volatile.role === 'pre-candidate') becomeFollower(step, durable.term, from);
  setLeader(step, from, false);
  putOffElection(step);
  volatile.ledAt = step.now;
  return true;
}

/** The result of an AppendEntries message. */
export interface Followed {
  /** The commit index may advance to this index. */
  readonly committed: LogIndex;
  readonly hasNewConfiguration: boolean;
}

/** Appends the entries if the log matches up to them. Otherwise replies with a hint where it may match. */
export function onAppendEntries(step: Step, from: NodeId, message: AppendEntries): Followed {
  const { state, out, rules } = step;
  const { durable, volatile } = state;
  const { commitIndex } = volatile;
  const { log } = durable;
  const { entries, leaderCommit } = message;
  const isNewRound = message.round > volatile.round;
  if (isNewRound) volatile.round = message.round;
  // Skip committed entries. They match the leader's, and may have been compacted here.
  const skipped = Math.min(entries.length, Math.max(0, commitIndex - message.prevLogIndex));
  const prevLogIndex = (message.prevLogIndex + skipped) as LogIndex;
  if (prevLogIndex >= commitIndex && skipped === 0 && termAt(log, prevLogIndex) !== message.prevLogTerm) {
    reject(step, from, message);
    return { committed: commitIndex, hasNewConfiguration: false };
  }
  const left = skipped === 0 ? entries : entries.slice(skipped);
  const present = rules.entriesPresent(log, prevLogIndex, left);
  const isBlocked = present < left.length && volatile.disk.failure !== null;
  if (isBlocked) out.ignore('entries, while the disk fails');
  const fresh = isBlocked ? NO_ENTRIES : present === 0 ? left : left.slice(present);
  const hasNewConfiguration = fresh.length > 0 && take(step, (prevLogIndex + present + 1) as LogIndex, fresh);
  const equal = (prevLogIndex + (isBlocked ? present : left.length)) as LogIndex;
  if (equal > volatile.matchedIndex) volatile.matchedIndex = equal;
  if (message.quiesce === true) quiesceFollower(step, message);
  // New entries are acknowledged once they are durable. While the disk fails, only heartbeats are answered, because an
  // immediate reply would make the leader resend immediately, in a loop.
  if (isNewRound || (fresh.length === 0 && !isBlocked)) acknowledge(step, from);
  // A leader that contradicts itself may have truncated entries that matched before.
  const committed = Math.min(leaderCommit, volatile.matchedIndex, lastIndexOf(log)) as LogIndex;
  return { committed, hasNewConfiguration };
}

/** Tells the leader how much of its log is durable here. */
export function acknowledge(step: Step, leader: NodeId): void {
  const { durable, volatile, settings } = step.state;
  const { matchedIndex, disk, round } = volatile;
  const reply: AppendEntriesReply = {
    kind: 'append-entries-reply',
    term: durable.term,
    success: true,
    matchIndex: Math.min(matchedIndex, disk.durableIndex) as LogIndex,
    prevLogIndex: NOWHERE,
    hintIndex: matchedIndex,
    hintTerm: NEVER,
    round,
    shieldTicks: settings.shieldTicks,
  };
  sendWhenDurable(step, leader, volatile.isQuiescent === true ? { ...reply, isQuiescent: true } : reply);
}

/** Rejects a message whose log position or term does not fit. */
export function reject(step: Step, from: NodeId, { prevLogIndex, prevLogTerm }: Refused): void {
  const { durable, volatile, settings } = step.state;
  const { log } = durable;
  const hintIndex = lastIndexUpToTerm(log, prevLogIndex, prevLogTerm);
  sendWhenDurable(step, from, {
    kind: 'append-entries-reply',
    term: durable.term,
    success: false,
    matchIndex: NOWHERE,
    prevLogIndex,
    hintIndex,
    hintTerm: termAt(log, hintIndex) ?? NEVER,
    round: volatile.round,
    shieldTicks: settings.shieldTicks,
  });
}

type Refused = Pick<AppendEntries, 'prevLogIndex' | 'prevLogTerm'>;

const NO_ENTRIES: readonly Entry[] = [];
const NOWHERE = 0 as LogIndex;
const NEVER = 0 as Term;

/** Replaces the log from `first` on with these entries. Returns true if that changes the configuration in force. */
function take(step: Step, first: LogIndex, entries: readonly Entry[]): boolean {
  const { state, rules } = step;
  const { durable, volatile } = state;
  const { log } = durable;
  let hasChanged = false;
  // Leader Append-Only.
  assert(state.leadership === null, 'a leader to keep its own entries', { first });
  if (first <= lastIndexOf(log)) {
    assert(first > volatile.commitIndex, 'committed entries to stay', { first, commitIndex: volatile.commitIndex });
    truncateFrom(log, first);
    rules.logTruncated(volatile.disk, first);
    hasChanged = rules.configurationsTruncated(volatile.configurations, first);
  }
  if (entries.some(isBlank)) volatile.isBlind = true;
  writeEntries(step, first, entries);
  appendTo(log, entries);
  return configurationsAppended(volatile.configurations, entries, first) || hasChanged;
}

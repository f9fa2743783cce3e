/**
 * What a leader knows about a peer's log, and what it may send next. This module emits no effects.
 *
 * In state `probe`, the point where the logs diverge is unknown, and one message is sent at a time. In `replicate`, the
 * logs match and messages are pipelined within a window. In `snapshot`, the entries that the peer needs are compacted,
 * and it receives the log snapshot in chunks.
 *
 * @paper Raft §5.3 (`nextIndex`, `matchIndex`); Ongaro's thesis §10.2.1 (pipelining)
 */
import type { NodeId, Ticks } from '@troupe/protocol';
import type { LogIndex, LogSnapshot } from '../log/entry.ts';

export interface InFlight {
  /** The index of the last entry in the message. */
  readonly index: LogIndex;
  readonly bytes: number;
}

/** Which entries a peer receives: all, those that are durable at the leader, or those that are committed. */
export type Share = 'appended' | 'durable' | 'committed';

export interface Progress {
  readonly node: NodeId;
  gets: Share;
  state: 'probe' | 'replicate' | 'snapshot';
  /** The highest index known to be durable at the peer and equal to the leader's log. */
  matchIndex: LogIndex;
  nextIndex: LogIndex;
  /** A probe or chunk is in flight. It is resent after the peer has answered a later heartbeat. */
  isPaused: boolean;
  /** The peer is outside the thrifty quorum, so its entries are deferred. */
  isSpare: boolean;
  /** The peer has answered since the last quorum check. */
  isActive: boolean;
  /** The peer answered between the last two quorum checks. */
  wasActive: boolean;
  /** The messages with entries that are in flight, oldest first. */
  inFlight: InFlight[];
  /** Their total size. */
  inFlightBytes: number;
  /** The last commit index sent to the peer. */
  toldCommit: LogIndex;
  /** The last heartbeat round that the peer has answered. */
  round: number;
  /** The peer's leader stickiness. Null before its first reply. */
  shieldTicks: Ticks | null;
  /** The log snapshot being sent, in state `snapshot`. */
  snapshot: LogSnapshot | null;
  /** How much of that snapshot the peer has. @units bytes */
  offset: number;
  /** The first heartbeat round after the unanswered chunk, if one has begun. */
  chunkRound?: number | null;
  /** The peer has been removed, and has yet to learn of it. */
  isDeparting: boolean;
  /** The peer was sent a log snapshot and has not caught up since. Absent in a state restored from an older system snapshot. */
  isCatchingUp?: boolean;
  /** The peer has reported since the last heartbeat that it is quiescent. Absent in a state restored from an older system snapshot. */
  isQuiescent?: boolean;
}

export interface Window {
  readonly messagesMax: number;
  readonly bytesMax: number;
}

export function createProgress(node: NodeId, nextIndex: LogIndex, gets: Share): Progress {
  return {
    node,
    gets,
    state: 'probe',
    matchIndex: 0 as LogIndex,
    nextIndex,
    isPaused: false,
    isSpare: false,
    isActive: true,
    wasActive: true,
    inFlight: [],
    inFlightBytes: 0,
    toldCommit: 0 as LogIndex,
    round: 0,
    shieldTicks: null,
    snapshot: null,
    offset: 0,
    isDeparting: false,
    isCatchingUp: false,
    isQuiescent: false,
  };
}

/** Starts a new period of activity tracking. */
export function beginPeriod(leadership: { listensSince: Ticks; readonly peers: Progress[] }, now: Ticks): void {
  leadership.listensSince = now;
  for (const peer of leadership.peers) {
    peer.wasActive = peer.isActive;
    peer.isActive = false;
  }
}

/** Whether a message with entries may be sent now. */
export function maySend(progress: Progress, { messagesMax, bytesMax }: Window): boolean {
  if (progress.state === 'snapshot' || progress.isSpare) return false;
  if (progress.state === 'probe') return !progress.isPaused;
  return (
    progress.inFlight.length < messagesMax && (progress.inFlight.length === 0 || progress.inFlightBytes < bytesMax)
  );
}

/** Records that entries up to `last` are in flight. */
export function entriesSent(progress: Progress, last: LogIndex, bytes: number): void {
  if (progress.state === 'probe') {
    progress.isPaused = true;
    return;
  }
  progress.nextIndex = (last + 1) as LogIndex;
  progress.inFlight.push({ index: last, bytes });
  progress.inFlightBytes += bytes;
}

/** Records that the peer has everything up to `index`. Returns true if that is more than was known. */
export function matched(progress: Progress, index: LogIndex): boolean {
  // A reply also acknowledges all earlier messages, whose own replies may have been lost.
  let freed = 0;
  for (const { index: last, bytes } of progress.inFlight) {
    if (last > index) break;
    freed++;
    progress.inFlightBytes -= bytes;
  }
  if (freed > 0) progress.inFlight.splice(0, freed);
  if (index >= progress.nextIndex) progress.nextIndex = (index + 1) as LogIndex;
  if (index <= progress.matchIndex) return false;
  progress.matchIndex = index;
  return true;
}

/**
 * Records that the peer rejected the entries after `refused`, and that the logs may match up to `hint`. Returns false
 * if the rejection is stale.
 */
export function mismatched(progress: Progress, refused: LogIndex, hint: LogIndex): boolean {
  if (progress.state === 'snapshot') return false;
  if (refused <= progress.matchIndex || refused >= progress.nextIndex) return false;
  if (progress.state === 'probe' && refused !== progress.nextIndex - 1) return false;
  const next = Math.max(progress.matchIndex, Math.min(hint, refused - 1)) + 1;
  becomeProbe(progress, next as LogIndex);
  return true;
}

export function becomeProbe(progress: Progress, nextIndex: LogIndex): void {
  reset(progress, 'probe');
  progress.nextIndex = nextIndex;
}

/** Starts pipelining. The logs match up to `equalIndex`. */
export function becomeReplicate(progress: Progress, equalIndex: LogIndex): void {
  reset(progress, 'replicate');
  progress.nextIndex = (Math.max(progress.matchIndex, equalIndex) + 1) as LogIndex;
}

export function becomeSnapshot(progress: Progress, snapshot: LogSnapshot): void {
  reset(progress, 'snapshot');
  progress.nextIndex = (snapshot.lastIncludedIndex + 1) as LogIndex;
  progress.snapshot = snapshot;
  progress.isCatchingUp = true;
}

function reset(progress: Progress, state: Progress['state']): void {
  progress.state = state;
  progress.isPaused = false;
  progress.inFlight = [];
  progress.inFlightBytes = 0;
  progress.snapshot = null;
  progress.offset = 0;
}

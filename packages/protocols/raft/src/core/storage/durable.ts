/** Rebuilds a member's durable state from its records, and its initial state from that. */
import { assertDefined, type NodeId, type Ticks, TroupeError } from '@troupe/protocol';
import type { Entry, LogIndex, LogSnapshot, Term } from '../log/entry.ts';
import { createLog, EMPTY_BASE, type LogBase, lastIndexOf, lastTermOf } from '../log/log.ts';
import { createConfigurations } from '../membership/configurations.ts';
import { isBlank, isVoter } from '../membership/member-roles.ts';
import type { RaftOptions } from '../options.ts';
import { bootstrapOf, settingsOf } from '../settings.ts';
import type { RaftState } from '../state.ts';
import { createDisk } from './disk.ts';
import type { RaftDurable, RaftRecord } from './records.ts';

/**
 * Applies a record to the durable state. A record that depends on a lost write has no effect, so the surviving records
 * always add up to a log that some leader had.
 */
export function fold(known: RaftDurable | undefined, record: RaftRecord): RaftDurable {
  if (record.kind === 'identity') {
    // This is a member's first record. Earlier contents belong to a removed member whose deletion did not reach the
    // disk.
    const { cluster, self, bootstrap, joinedAfter } = record;
    return { cluster, self, bootstrap, joinedAfter, term: 0 as Term, vote: null, snapshot: null, entries: [] };
  }
  const durable = assertDefined(known, 'the identity of the store as its first record');
  switch (record.kind) {
    case 'hard-state':
      durable.term = record.term;
      durable.vote = record.vote;
      break;
    case 'append':
      foldEntries(durable, record.index, record.previousTerm, record.entries);
      break;
    case 'log-snapshot-part':
      break;
    case 'log-snapshot':
      foldSnapshot(durable, record.snapshot);
      break;
  }
  return durable;
}

/**
 * Creates a member's state from its options and durable state.
 *
 * @throws TROUPE_CORE_OPTIONS
 * @throws TROUPE_RAFT_FOREIGN_STORE if the store belongs to another member or cluster
 */
export function stateFrom(options: RaftOptions, durable: RaftDurable | undefined): RaftState {
  const settings = settingsOf(options);
  if (durable !== undefined) expectOwn(durable, settings.cluster, settings.self);
  const { bootstrap, joinedAfter } = durable ?? { bootstrap: bootstrapOf(options), joinedAfter: options.joinedAfter };
  const snapshot = durable?.snapshot ?? null;
  const entries = durable?.entries ?? [];
  const log = createLog(baseOf(snapshot), entries);
  const first = (log.base.index + 1) as LogIndex;
  const base = { index: log.base.index, configuration: snapshot?.configuration ?? bootstrap };
  const configurations = createConfigurations(base, entries, first);
  const isNeeded = configurations.some(({ configuration }) => isVoter(configuration, settings.self));
  // Entries may be durable although the write of their term failed, in which case no vote was sent in that term. An
  // earlier member of this name may have voted in the term it joined in, so leaders of earlier terms must be rejected
  // too.
  const term = Math.max(durable?.term ?? 0, lastTermOf(log), joinedAfter?.term ?? 0) as Term;
  return {
    settings,
    bootstrap,
    joinedAfter,
    durable: { term, vote: durable !== undefined && durable.term === term ? durable.vote : null, log, snapshot },
    volatile: {
      role: isNeeded ? 'follower' : 'learner',
      leader: null,
      isLeaderRecent: false,
      hurriedTimeouts: 0,
      commitIndex: log.base.index,
      lastApplied: log.base.index,
      progress: 0,
      matchedIndex: log.base.index,
      round: 0,
      appendedAt: 0 as Ticks,
      ledAt: 0 as Ticks,
      isBlind: durable !== undefined && isOfWitness(durable),
      configurations,
      disk: createDisk(lastIndexOf(log), log.base.index, durable !== undefined),
      applying: [],
      partialResults: [],
      answering: [],
      reads: { gathered: [], asked: [], confirmed: [], id: 0, nonce: null },
      isNextAwaited: false,
      taking: null,
      restoring: 0,
      incoming: null,
      transferRequest: null,
    },
    candidacy: null,
    leadership: null,
    isRestarted: false,
  };
}

/** Returns whether a store belongs to a witness, which keeps the indices and terms of commands but not their data. */
export function isOfWitness({ snapshot, entries }: Pick<RaftDurable, 'snapshot' | 'entries'>): boolean {
  return snapshot?.data.length === 0 || entries.some(isBlank);
}

function baseOf(snapshot: LogSnapshot | null): LogBase {
  if (snapshot === null) return EMPTY_BASE;
  return { index: snapshot.lastIncludedIndex, term: snapshot.lastIncludedTerm, time: snapshot.time };
}

function foldEntries(durable: RaftDurable, index: LogIndex, previousTerm: Term, entries: readonly Entry[]): void {
  const base = baseOf(durable.snapshot);
  const kept = index - base.index - 1;
  // A log snapshot whose write was reported as failed may be durable anyway, and cover some of the rewritten entries.
  if (kept < 0) {
    const isContinued = entries[-kept - 1]?.term === base.term;
    if (isContinued) foldEntries(durable, (base.index + 1) as LogIndex, base.term, entries.slice(-kept));
    return;
  }
  const before = kept === 0 ? base.term : durable.entries[kept - 1]?.term;
  if (before !== previousTerm) return;
  durable.entries.length = kept;
  for (const entry of entries) durable.entries.push(entry);
}

function foldSnapshot(durable: RaftDurable, snapshot: LogSnapshot): void {
  const base = baseOf(durable.snapshot);
  const covered = snapshot.lastIncludedIndex - base.index;
  if (covered <= 0) return;
  const isPart = durable.entries[covered - 1]?.term === snapshot.lastIncludedTerm;
  durable.entries = isPart ? durable.entries.slice(covered) : [];
  durable.snapshot = snapshot;
}

function expectOwn({ cluster, self }: RaftDurable, expectedCluster: string, expectedSelf: NodeId): void {
  if (cluster === expectedCluster && self === expectedSelf) return;
  throw new TroupeError(
    'TROUPE_RAFT_FOREIGN_STORE',
    `The store belongs to ${self} in the cluster '${cluster}', not to ${expectedSelf} in '${expectedCluster}'. Give this member its own store, or an empty one to join with.`,
    { data: { expected: { cluster: expectedCluster, self: expectedSelf }, got: { cluster, self } } },
  );
}

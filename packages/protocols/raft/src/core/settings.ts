/** Validates a member's options, fills in defaults and derives further settings. */
import { assertOption, type NodeId, type Ticks } from '@troupe/protocol';
import type { Configuration } from './log/entry.ts';
import { configurationOf } from './membership/membership.ts';
import { MEMBERS_MAX, MESSAGE_ENTRIES_MAX } from './messages/message-check.ts';
import { COMMAND_BYTES_MAX, JOINED_TERM_MAX, RAFT_DEFAULTS, type RaftOptions } from './options.ts';
import type { Window } from './replication/progress.ts';

/** @internal */
export interface Settings {
  readonly self: NodeId;
  readonly cluster: string;
  readonly electionTimeoutTicks: Ticks;
  readonly heartbeatTicks: Ticks;
  readonly preVote: boolean;
  readonly checkQuorum: boolean;
  /** Leader stickiness that holds even if the leader is reported to have stopped. 0 if leases are off. */
  readonly shieldTicks: Ticks;
  /** How long after a confirmed heartbeat round the leader may answer reads alone. Null if leases are off. */
  readonly leaseTicks: Ticks | null;
  readonly commandBytesMax: number;
  readonly appendBytesMax: number;
  readonly appendEntriesMax: number;
  readonly window: Window;
  readonly thriftyTicks: Ticks;
  /** Absent in a state restored from an older system snapshot. */
  readonly quiesceTicks?: Ticks;
  readonly uncommittedBytesMax: number;
  readonly waitingReadsMax: number;
  readonly snapshotEntries: number;
  readonly snapshotBytes: number;
  readonly retainedEntries: number;
  readonly retainedBytes: number;
  readonly snapshotChunkBytes: number;
}

/** @throws TROUPE_CORE_OPTIONS */
export function settingsOf(options: RaftOptions): Settings {
  const given = { ...RAFT_DEFAULTS, ...options };
  const { self, nodes, cluster, electionTimeoutTicks, heartbeatTicks, preVote, checkQuorum, leaseReads, joinedAfter } =
    given;
  assertOption(isName(self), 'options.self to be the id of a node', self);
  assertOption(Array.isArray(nodes) && nodes.every(isName), 'options.nodes to be ids of nodes', nodes);
  assertOption(nodes.length <= MEMBERS_MAX, `options.nodes to be at most ${MEMBERS_MAX}`, nodes.length);
  assertOption(isName(cluster), 'options.cluster to be the name of the cluster', cluster);
  assertOption(
    joinedAfter === undefined ||
      (isWhole(joinedAfter.index, 0) && isWhole(joinedAfter.term, 0) && joinedAfter.term <= JOINED_TERM_MAX),
    `options.joinedAfter to have the index and the term of an entry, with a term of at most ${JOINED_TERM_MAX}`,
    joinedAfter,
  );
  for (const name of POSITIVE) {
    assertOption(isWhole(given[name], 1), `options.${name} to be a positive integer`, given[name]);
  }
  for (const name of NATURAL) {
    assertOption(isWhole(given[name], 0), `options.${name} to be a non-negative integer`, given[name]);
  }
  assertOption(
    given.commandBytesMax <= COMMAND_BYTES_MAX,
    `options.commandBytesMax to be at most ${COMMAND_BYTES_MAX}`,
    given.commandBytesMax,
  );
  // Peers reject a message with more entries.
  assertOption(
    given.appendEntriesMax <= MESSAGE_ENTRIES_MAX,
    `options.appendEntriesMax to be at most ${MESSAGE_ENTRIES_MAX}`,
    given.appendEntriesMax,
  );
  assertOption(
    heartbeatTicks <= electionTimeoutTicks,
    'options.heartbeatTicks to be at most options.electionTimeoutTicks',
    { heartbeatTicks, electionTimeoutTicks },
  );
  assertOption(given.thriftyTicks <= heartbeatTicks, 'options.thriftyTicks to be at most options.heartbeatTicks', {
    thriftyTicks: given.thriftyTicks,
    heartbeatTicks,
  });
  const leaseTicks = leaseReads === null ? null : leaseTicksOf(leaseReads.driftPerMillionMax, electionTimeoutTicks);
  assertOption(leaseTicks === null || checkQuorum, 'options.checkQuorum to be on where options.leaseReads is', {
    leaseReads,
    checkQuorum,
  });
  return {
    self,
    cluster,
    electionTimeoutTicks,
    heartbeatTicks,
    preVote,
    checkQuorum,
    shieldTicks: leaseTicks === null ? (0 as Ticks) : electionTimeoutTicks,
    leaseTicks,
    commandBytesMax: given.commandBytesMax,
    appendBytesMax: given.appendBytesMax,
    appendEntriesMax: given.appendEntriesMax,
    window: { messagesMax: given.inflightMax, bytesMax: given.inflightMax * given.appendBytesMax },
    thriftyTicks: given.thriftyTicks,
    quiesceTicks: given.quiesceTicks,
    uncommittedBytesMax: given.uncommittedBytesMax,
    waitingReadsMax: given.waitingReadsMax,
    snapshotEntries: given.snapshotEntries,
    snapshotBytes: given.snapshotBytes,
    retainedEntries: given.retainedEntries,
    retainedBytes: given.retainedBytes,
    snapshotChunkBytes: given.snapshotChunkBytes,
  };
}

/** Returns the configuration of a new store. It is empty if this member is to be added later. */
export function bootstrapOf({ self, nodes }: RaftOptions): Configuration {
  return configurationOf(nodes.includes(self) ? nodes : []);
}

const POSITIVE = [
  'electionTimeoutTicks',
  'heartbeatTicks',
  'commandBytesMax',
  'appendBytesMax',
  'appendEntriesMax',
  'inflightMax',
  'uncommittedBytesMax',
  'waitingReadsMax',
  'snapshotChunkBytes',
] as const;
const NATURAL = [
  'thriftyTicks',
  'quiesceTicks',
  'snapshotEntries',
  'snapshotBytes',
  'retainedEntries',
  'retainedBytes',
] as const;

/**
 * A follower withholds its vote for an election timeout by its own clock, which may be faster than the leader's by the
 * drift bound. Two ticks are subtracted for rounding, one on each side.
 */
function leaseTicksOf(driftPerMillionMax: number, electionTimeoutTicks: Ticks): Ticks {
  const isBound = isWhole(driftPerMillionMax, 0) && driftPerMillionMax < 1_000_000;
  assertOption(isBound, 'options.leaseReads.driftPerMillionMax to be an integer below a million', driftPerMillionMax);
  const lease = Math.floor((electionTimeoutTicks * 1_000_000) / (1_000_000 + driftPerMillionMax)) - 2;
  assertOption(lease >= 1, 'options.electionTimeoutTicks to be long enough for a lease', electionTimeoutTicks);
  return lease as Ticks;
}

function isName(value: unknown): boolean {
  return typeof value === 'string' && value.length > 0;
}

function isWhole(value: unknown, from: number): value is number {
  return Number.isSafeInteger(value) && (value as number) >= from;
}

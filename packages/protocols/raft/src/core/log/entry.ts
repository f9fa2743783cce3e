/** Log entries, configurations and log snapshots. */
import type { Brand, NodeId, Ticks } from '@troupe/protocol';
import type { LogIndex } from '@troupe/state-machine';

/** A period with at most one leader. Terms start at 1, and 0 means that no election has happened. */
export type Term = Brand<number, 'Term'>;

export type { LogIndex };

/** The index and term that uniquely identify an entry. */
export interface LogPosition {
  readonly index: LogIndex;
  readonly term: Term;
}

/**
 * A log entry. All kinds have the same keys in the same order. `bytes` counts against size limits: it is the size given
 * by the proposer or measured by the leader, and a fixed size for the protocol's own entries.
 */
export type Entry = CommandEntry | ConfigurationEntry | NoOpEntry;

/** An entry that holds a command for the state machine. */
export interface CommandEntry {
  readonly kind: 'command';
  readonly term: Term;
  /** Log time, measured by the leaders' clocks. It never decreases along the log. Sessions and leases expire by it. */
  readonly time: Ticks;
  readonly bytes: number;
  /** Plain data that the protocol never inspects. Null at a witness. */
  readonly data: unknown;
}

/** An entry that changes the membership. */
export interface ConfigurationEntry {
  readonly kind: 'configuration';
  readonly term: Term;
  readonly time: Ticks;
  readonly bytes: number;
  readonly data: Configuration;
}

/** The entry that a new leader commits first, to learn the commit index. @paper Raft §8 */
export interface NoOpEntry {
  readonly kind: 'no-op';
  readonly term: Term;
  readonly time: Ticks;
  readonly bytes: number;
  readonly data: null;
}

/** The overhead of an entry beyond its data. @units bytes */
export const ENTRY_BYTES = 64;

export function weightOf({ bytes }: Entry): number {
  return bytes + ENTRY_BYTES;
}

/**
 * The membership of a cluster. It takes effect as soon as its entry is in the log, committed or not (Raft §6), and is
 * reverted if that entry is truncated. Every list is sorted and has no duplicates.
 */
export interface Configuration {
  /** The voters. In a joint configuration, C_new. */
  readonly voters: readonly NodeId[];
  /** In a joint configuration, C_old. Otherwise empty. */
  readonly outgoing: readonly NodeId[];
  /** Members that receive the log but do not vote. */
  readonly learners: readonly NodeId[];
  /** Voters of C_old that become learners when the joint configuration is left. */
  readonly learnersNext: readonly NodeId[];
  /** Voters that keep terms and indices, but no commands and no machine. They never lead. */
  readonly witnesses: readonly NodeId[];
  /** Whether the leader leaves the joint configuration automatically once it is committed. */
  readonly autoLeave: boolean;
}

/** A change of membership, for `changeMembership`. */
export type MembershipChange =
  /** Adds or removes at most one voter, in one step (Ongaro's thesis §4.1). */
  | { readonly kind: 'simple'; readonly change: NodeChange }
  /** Makes any number of changes through a joint configuration (Raft §6, Ongaro's thesis §4.3). */
  | { readonly kind: 'joint'; readonly changes: readonly NodeChange[]; readonly autoLeave: boolean }
  /** Leaves a joint configuration that has no `autoLeave`. */
  | { readonly kind: 'leave-joint' };

/** A change of one node's role. */
export type NodeChange =
  | { readonly kind: 'add-voter'; readonly node: NodeId }
  /** Also demotes a voter to a learner. */
  | { readonly kind: 'add-learner'; readonly node: NodeId }
  | { readonly kind: 'add-witness'; readonly node: NodeId }
  | { readonly kind: 'remove'; readonly node: NodeId };

/**
 * The machine's state at an index, which replaces the entries up to that index. It is unrelated to system snapshots.
 */
export interface LogSnapshot {
  readonly lastIncludedIndex: LogIndex;
  readonly lastIncludedTerm: Term;
  /** Log time of the last entry included. */
  readonly time: Ticks;
  /** How far the log had progressed. Voters use it to stagger their snapshots: see `compaction.ts`. */
  readonly phase: number;
  readonly configuration: Configuration;
  /** Opaque to the protocol. Empty at a witness. */
  readonly data: Uint8Array;
}

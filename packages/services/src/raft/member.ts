/** The core of a member as an actor runs it: Raft's own, with where it keeps its store among its options. */
import type { Core, Shape } from '@troupe/protocol';
import { type Raft, type RaftOptions, raft } from '@troupe/raft';
import type { StoreLocation } from '@troupe/replication';

/** The machine that runs on a store, as `StateMachine.version` and its definition name it. */
export interface MachineMark {
  readonly version: string;
  /** It may take the place of another. */
  readonly isAccepted: boolean;
}

export interface RaftMemberOptions extends RaftOptions {
  readonly machine: MachineMark;
  /** Null: in memory, which ends with the member's thread. */
  readonly place: StoreLocation | null;
}

export type RaftMember = Shape<Omit<Raft, 'Options'> & { Options: RaftMemberOptions }>;

export const raftMember: Core<RaftMember> = {
  ...raft,
  init: ({ place: _place, machine: _machine, ...options }, durable) => raft.init(options, durable),
};

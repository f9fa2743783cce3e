/** The Raft core as a member actor runs it, with the store's location and the machine's version among its options. */
import type { Core, Shape } from '@troupe/protocol';
import type { StoreLocation } from '@troupe/service-kit';
import { type Raft, type RaftOptions, raft } from '../index.ts';

/** Identifies the machine that runs on a store. */
export interface MachineMark {
  readonly version: string;
  /** Whether it may replace a different machine. */
  readonly isAccepted: boolean;
}

export interface RaftMemberOptions extends RaftOptions {
  readonly machine: MachineMark;
  /** Null keeps the log in the memory of the member's thread. */
  readonly place: StoreLocation | null;
}

/** @internal */
export type RaftMember = Shape<Omit<Raft, 'Options'> & { Options: RaftMemberOptions }>;

export const raftMember: Core<RaftMember> = {
  ...raft,
  init: ({ place: _place, machine: _machine, ...options }, durable) => raft.init(options, durable),
};

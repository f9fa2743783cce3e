export type {
  Applying,
  Expectation,
  KeyValueAnswer,
  KeyValueChange,
  KeyValueCommand,
  KeyValueEntry,
  KeyValueLease,
  KeyValueQuery,
  KeyValueRefusal,
  KeyValueResult,
  StateMachine,
} from '@troupe/state-machine';
export {
  KEY_VALUE_DEFAULTS,
  type KeyValueLimits,
  type KeyValueState,
  keyValue,
  plainCopy,
  plainFromBytes,
  plainSize,
  plainToBytes,
  SESSION_DEFAULTS,
  type SessionCommand,
  type SessionOptions,
  type SessionRefusal,
  type SessionResult,
  type Sessions,
  snapshotsAround,
  withSessions,
} from '@troupe/state-machine';
export { BATCH_MAX, type Coalesced, type CoalescedState, type CoalesceOptions, coalesce } from './coalesce.ts';
export { isOfWitness } from './durable.ts';
export type {
  CommandEntry,
  Configuration,
  ConfigurationEntry,
  Entry,
  LogIndex,
  LogPosition,
  LogSnapshot,
  MembershipChange,
  NodeChange,
  NoOpEntry,
  Term,
} from './entry.ts';
export { RAFT_ERRORS } from './errors.ts';
export type { CommittedCommand, RaftCommand, RaftResult } from './machine.ts';
export { type MachineCopy, machineOf, type RunningMachine } from './machine-of.ts';
export {
  type ChangedConfiguration,
  changeConfiguration,
  configurationOf,
  isJoint,
  membersOf,
  votersOf,
} from './membership.ts';
export { isRaftMessage } from './message-check.ts';
export type {
  AppendEntries,
  AppendEntriesReply,
  InstallSnapshot,
  InstallSnapshotReply,
  PreVote,
  PreVoteReply,
  RaftMessage,
  ReadIndex,
  ReadIndexReply,
  RequestVote,
  RequestVoteReply,
  TimeoutNow,
} from './messages.ts';
export { RAFT_DEFAULTS, type RaftOptions } from './options.ts';
export { raft } from './raft.ts';
export type { RaftDurable, RaftRecord } from './records.ts';
export type {
  PeerStatus,
  Proposal,
  RaftIndication,
  RaftReply,
  RaftRequest,
  RaftRole,
  RaftStatus,
  ReadConsistency,
  RefusalReason,
} from './requests.ts';
export type { DurableState, Raft, RaftState, RaftTimer, RaftToken, VolatileState } from './state.ts';

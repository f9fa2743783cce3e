/** Builds protocols from tables of handlers and quorum calls. */

export {
  type Asking,
  type CallContext,
  type CoreCalls,
  defineProtocol,
  defineReplicated,
  type GeneratorContext,
  type Group,
  type HandledCall,
  type HandlerFailure,
  type HandlerReply,
  type HandlerRequest,
  type HandlerTable,
  type MemberCallOptions,
  type MemberCalls,
  type OneWayCalls,
  type PartCalls,
  type Protocol,
  type ProtocolContext,
  type ProtocolDefinition,
  type ProtocolService,
  type ProtocolTimer,
  protocol,
  type QuorumCallOptions,
  type QuorumCalls,
  type Replicated,
  type ReplicatedDefinition,
  type Replication,
  replicated,
  type TableContext,
  type Waiting,
} from '@troupe/compose/service';
// A table's service has the types of its engine.
export type {} from './broadcast.ts';
export type {} from './common-types.ts';
export type {} from './paxos.ts';
export type {} from './pbft.ts';

export type {
  CallContext,
  CoreCalls,
  GeneratorContext,
  Group,
  HandledCall,
  MemberCallOptions,
  MemberCalls,
  OneWayCalls,
  PartCalls,
  ProtocolContext,
  ProtocolDefinition,
  ProtocolOptions,
  ProtocolTimer,
  QuorumCallOptions,
  QuorumCalls,
  Waiting,
} from './core/definition.ts';
export type { HandlerRequest, HandlerTable } from './core/handlers.ts';
export type { HandlerFailure, HandlerReply } from './core/outcome.ts';
export { protocol } from './core/protocol.ts';
export { type Replicated, type ReplicatedDefinition, replicated } from './core/replicated.ts';
export type { Protocol } from './core/state.ts';
export type { TableContext } from './core/table/table-context.ts';

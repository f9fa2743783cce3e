// The declaration of an exported definition names these types, although programs do not write them.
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
  PartOptions,
  ProtocolContext,
  ProtocolDefinition,
  ProtocolOptions,
  ProtocolTimer,
  QuorumCallOptions,
  QuorumCalls,
  Tables,
  Testable,
  VolatileWriteContext,
  Waiting,
} from './core/definition.ts';
export { OutcomeUnknown } from './core/errors.ts';
export type {
  ArgumentsOf,
  Defined,
  HandlerRequest,
  HandlerTable,
  None,
  PayloadOf,
  RequestsOf,
  ResultOf,
} from './core/handlers.ts';
export type { HandlerFailure, HandlerReply } from './core/outcome.ts';
export { protocol } from './core/protocol.ts';
export { type Replicated, type ReplicatedDefinition, replicated } from './core/replicated.ts';
export type { LogRecord, Protocol } from './core/state.ts';
export type { TableContext } from './core/table/table-context.ts';

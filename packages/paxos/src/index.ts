export type { Decree, PaxosDurable, PaxosRecord, Slot } from './multi/log.ts';
export type {
  PaxosCommand,
  PaxosIndication,
  PaxosMessage,
  PaxosReply,
  PaxosRequest,
  PaxosResult,
  PaxosStatus,
} from './multi/messages.ts';
export { multiPaxos } from './multi/multi-paxos.ts';
export {
  PAXOS_DEFAULTS,
  type PaxosLimits,
  type PaxosOptions,
  type PaxosSettings,
  paxosSettings,
} from './multi/options.ts';
export type { MultiPaxos, PaxosState } from './multi/state.ts';
export type { Ballot, RoleOptions } from './roles.ts';
export {
  type SingleDecreeMessage,
  type SingleDecreeOptions,
  type SingleDecreePaxos,
  singleDecreePaxos,
} from './single-decree.ts';

export type { Decree, Membership, PaxosDurable, PaxosRecord, Slot } from './core/multi/log.ts';
export type {
  PaxosCommand,
  PaxosIndication,
  PaxosMessage,
  PaxosReply,
  PaxosRequest,
  PaxosResult,
  PaxosStatus,
} from './core/multi/messages.ts';
export { multiPaxos } from './core/multi/multi-paxos.ts';
export {
  PAXOS_DEFAULTS,
  type PaxosLimits,
  type PaxosOptions,
  type PaxosSettings,
  paxosSettings,
} from './core/multi/options.ts';
export type { MultiPaxos, PaxosState } from './core/multi/state.ts';
export type { Ballot, RoleOptions } from './core/roles.ts';
export {
  type SingleDecreeMessage,
  type SingleDecreeOptions,
  type SingleDecreePaxos,
  singleDecreePaxos,
} from './core/single-decree.ts';

export { PbftClient, type PbftClientOptions, type PbftOutcome } from './core/client.ts';
export type { Cryptography, Verifier } from './core/cryptography.ts';
export type { PbftDurable, PbftRecord } from './core/durable.ts';
export { verifyEquivocation } from './core/equivocation.ts';
export {
  type Authentication,
  type GroupOptions,
  PBFT_DEFAULTS,
  type PbftOptions,
  type PbftSettings,
  pbftSettings,
  primaryOf,
} from './core/options.ts';
export { type CryptographyOf, pbft } from './core/pbft.ts';
export type {
  DropReason,
  EquivocationProof,
  Pbft,
  PbftCommand,
  PbftIndication,
  PbftOperation,
  PbftReply,
  PbftRequest,
  PbftResult,
  PbftStatus,
} from './core/shape.ts';
export type { PbftState } from './core/state.ts';

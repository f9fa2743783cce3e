export { PbftClient, type PbftClientOptions, type PbftOutcome } from './client.ts';
export type { Cryptography, Verifier } from './cryptography.ts';
export { type PbftDurable, type PbftRecord, RECORD_VERSION } from './durable.ts';
export { verifyEquivocation } from './equivocation.ts';
export { PBFT_ERRORS } from './errors.ts';
export { REQUESTS_IN_FLIGHT_MAX } from './messages.ts';
export {
  type Authentication,
  type GroupOptions,
  PBFT_DEFAULTS,
  type PbftOptions,
  type PbftSettings,
  pbftSettings,
  primaryOf,
} from './options.ts';
export { type CryptographyOf, pbft } from './pbft.ts';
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
} from './shape.ts';
export type { PbftState } from './state.ts';

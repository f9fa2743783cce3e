/** Byzantine fault tolerant replication on the nodes of a system. `import * as pbft from 'troupe/pbft'`. */

export type { FollowOptions, KeyRange, PutOptions, WatchOptions } from '@troupe/replication';
export type { OpenVolume, RequestOptions } from '@troupe/service-kit';
export {
  type Applying,
  type KeyValueAnswer,
  type KeyValueChange,
  type KeyValueCommand,
  type KeyValueEntry,
  type KeyValueLimits,
  type KeyValueQuery,
  type KeyValueResult,
  keyValue,
  plainFromBytes,
  plainToBytes,
  type StateMachine,
} from '@troupe/state-machine';
export * from '../index.ts';
export { type AttachOptions, attach } from './attach.ts';
export { verifierOf } from './cryptography.ts';
export { definePbft, type PbftDefinition, type PbftDefinitionSettings, type PbftTuning } from './define-pbft.ts';
export { PBFT_SERVICE_ERRORS } from './errors.ts';
export type { PbftHandle, ReadOptions } from './handle.ts';
export { readKeys, writeKeys } from './key-files.ts';
export { type KeyValueHandle, KeyValueStore } from './key-value-store.ts';
export { type GenerateKeysOptions, generateKeys, type KeySet, type NamedKeys } from './keys.ts';
export type { PbftEvent } from './listener.ts';
export { type BootstrapOptions, bootstrap } from './replica-storage.ts';
export { type StartOptions, start } from './start.ts';

export {
  type AttachOptions,
  attach,
  type Cache,
  type CacheHandle,
  type CacheStats,
  type ConditionalOptions,
  type EntryOptions,
  type KeyvStore,
  keyvStore,
  type NearOptions,
  type Pattern,
  type StartOptions,
  start,
} from '@troupe/cache';
export type {} from './common-types.ts';

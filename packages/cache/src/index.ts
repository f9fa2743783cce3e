/** A replicated in-memory cache on the DHT: `import * as cache from 'troupe/cache'`. */
export type { CacheHandle, EntryOptions } from './handle.ts';
export type { Pattern } from './pattern.ts';
export type { CacheStats } from './shard.ts';
export {
  type AttachOptions,
  attach,
  type Cache,
  connect,
  type NearOptions,
  type StartOptions,
  start,
} from './start.ts';

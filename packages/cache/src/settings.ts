/** The settings that the shards and clients of a cache share, and the names by which they find each other. */
import { defineTopic, type Topic } from '@troupe/actors';

/** Times are in milliseconds. */
export interface CacheSettings {
  readonly name: string;
  /** The ids of the shards, which are those of the store's members. */
  readonly shards: readonly string[];
  readonly ttl: number;
  readonly loadTimeout: number;
  readonly entriesPerShard: number;
  readonly bytesPerShard: number;
  readonly near: { readonly maxEntries: number; readonly ttl: number } | undefined;
}

export const storeName = (cache: string): string => `${cache}.store`;
export const shardName = (cache: string, id: string): string => `${cache}.shard/${id}`;
/** Carries the keys that have changed to every near cache. */
export const invalidationTopic = (cache: string): Topic<readonly string[]> => defineTopic(`troupe/cache/${cache}`);

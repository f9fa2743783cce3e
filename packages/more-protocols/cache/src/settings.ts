/** The settings that the members and clients of a cache share, and the topics between them. */
import { defineTopic, type Topic } from '@troupe/actors';

/** Times are in milliseconds. */
export interface CacheSettings {
  readonly name: string;
  /** Whether the members run in separate processes. */
  readonly isClustered: boolean;
  /** The listed members, sorted by id. A quorum of them must confirm every call. On threads, each has its node. */
  readonly voters: readonly { readonly id: string; readonly node?: string; readonly zone?: string }[];
  /** The number of voters that are a quorum with the arbiter. Undefined if the cache has no arbiter. */
  readonly minority?: number | undefined;
  readonly n: number;
  readonly w: number;
  readonly quorumTimeout: number;
  readonly ttl: number;
  readonly loadTimeout: number;
  readonly maxEntries: number;
  readonly maxBytes: number;
  readonly near: { readonly maxEntries: number; readonly ttl: number } | undefined;
}

/** Returns how long a client repeats a request that fails. It covers the replacement of a member that hangs. */
export const retryLimit = ({ quorumTimeout }: CacheSettings): number => Math.max(5_000, 5 * quorumTimeout);

/** Carries the keys that have changed to every near cache of a process. `null` means all keys. */
export const invalidationTopic = (cache: string): Topic<readonly string[] | null> =>
  defineTopic(`troupe/cache/${cache}`);
/** Reports that a cache on threads has stopped. */
export const stopTopic = (cache: string): Topic<null> => defineTopic(`troupe/cache-stop/${cache}`);

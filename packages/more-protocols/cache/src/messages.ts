/** The messages between clients and members, and between members. */
import type { Failure, Value } from '@troupe/dht';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import type { Pattern } from './pattern.ts';
import type { CacheSettings } from './settings.ts';
import type { View } from './view.ts';

/** The version of these messages. A member ignores members that use another. */
export const PROTOCOL_VERSION = 1;
/** A message is closed once it has this many bytes of keys and values. */
export const MESSAGE_BYTES: Threshold = threshold('cache.messages.messageBytes', 2 ** 20, [64, 1_024]);

/** A command that a member may execute again when its batch is repeated. */
export type Query =
  | { readonly kind: 'get' | 'has'; readonly key: string }
  /** `loader` identifies the caller, so that a repeated request is not blocked by its own lease. */
  | { readonly kind: 'lease'; readonly key: string; readonly loader: string };

/** A command that a member executes at most once. */
export type Write =
  | { readonly kind: 'set'; readonly key: string; readonly value: Value; readonly ttl: number }
  | ({ readonly kind: 'add'; readonly value: Value } & Conditional)
  | ({ readonly kind: 'increment'; readonly by: number } & Conditional)
  | { readonly kind: 'touch'; readonly key: string; readonly ttl: number }
  | { readonly kind: 'delete'; readonly key: string }
  | { readonly kind: 'invalidate'; readonly pattern: Pattern }
  /** Ends a load. The value is `null` if the load failed or found nothing. */
  | {
      readonly kind: 'loaded';
      readonly key: string;
      readonly loader: string;
      readonly lease: string;
      readonly value: Value | null;
      readonly ttl: number;
    };

interface Conditional {
  readonly key: string;
  readonly ttl: number;
  readonly requestId: string | undefined;
}

export type Command = Query | Write;

/** A cached value, and the milliseconds that it has left. */
export interface Found {
  readonly kind: 'found';
  readonly value: Value;
  readonly ttl: number;
}

/** The result of each kind of command. */
export interface Results {
  get: Found | null;
  has: boolean;
  lease: Found | { readonly kind: 'granted'; readonly lease: string } | { readonly kind: 'busy' };
  set: null;
  add: boolean;
  increment: number;
  touch: boolean;
  delete: null;
  invalidate: { readonly kind: 'removed'; readonly count: number; readonly isComplete: boolean };
  /** False if the lease was revoked. */
  loaded: boolean;
}

/** `postponed` means that the reply had no capacity for a value. The client sends the query again. */
export type Answer = Results[keyof Results] | Failure | { readonly kind: 'postponed' };

export function isWrite(command: Command): command is Write {
  return command.kind !== 'get' && command.kind !== 'has' && command.kind !== 'lease';
}

/** A client has one batch in flight for each partition. A repeated batch has the same number. */
export interface Batch {
  readonly partition: number;
  readonly number: number;
  readonly commands: readonly Command[];
}

export interface Request {
  readonly view: string;
  readonly client: string;
  readonly batches: readonly Batch[];
}

/** The answers of each batch. A `rejected` request had no effect, and an `interrupted` one may have had one. */
export type Reply = Answer[][] | 'rejected' | 'interrupted';

/** A member's answer to a client that connects, or that looks for a newer view. */
export interface Welcome {
  readonly settings: CacheSettings;
  /** An id that no other client gets. */
  readonly client: string;
  /** Undefined unless the member is serving. */
  readonly view: View | undefined;
  /** Describes the member's shortage of memory, if it has one. */
  readonly memoryProblem?: string | undefined;
}

/** The new state of a record. `expiresAt` is on the receiver's clock. */
export type Change = readonly [partition: number, name: string, value: Value | null, expiresAt: number];

/** A part of a primary's round. Without changes, it only confirms that the view is current. */
export interface Replication {
  readonly view: string;
  readonly from: string;
  readonly round: number;
  readonly changes: readonly Change[];
  /** The partitions that the receiver has now received completely. */
  readonly filled: readonly number[];
}

/** A member's answer to a probe. */
export interface MemberStatus {
  readonly id: string;
  readonly incarnation: string;
  /** The protocol version and the voters, which all members must share. */
  readonly signature: string;
  readonly promised: number;
  /** The id of the view in which the member is serving. */
  readonly serving: string | undefined;
  readonly isCopying: boolean;
  /** The members that it can see. */
  readonly peers: readonly string[];
}

/** The statistics of a cache, summed over all clients. A member's counts restart from 0 when it crashes. */
export interface CacheStats {
  /** The reads that found a value, including `nearHits`. */
  hits: number;
  nearHits: number;
  misses: number;
  /** The calls of a loader. */
  loads: number;
  /** The entries removed to respect `maxEntries` or `maxBytes`. */
  evictions: number;
  /** The entries removed after their TTL. */
  expirations: number;
  entries: number;
  /** The lengths of all keys and encoded values, not counting replicas. */
  bytes: number;
}

export function emptyStats(): CacheStats {
  return { hits: 0, nearHits: 0, misses: 0, loads: 0, evictions: 0, expirations: 0, entries: 0, bytes: 0 };
}

/**
 * What is stored for a queue or topic, which is one entity. Its state has only counters and leases. The messages are
 * items of its collection, so a deep queue needs no memory. A *lane* holds the messages of one subscription, and a
 * plain queue has one lane with an empty name.
 */

import type { RetryPolicy } from '@troupe/protocol/internal';

/** The version of the state and the items. */
export const FORMAT_VERSION = 1;
/** A larger payload is an item of its own, so that moving its message writes little. */
export const INLINE_BYTES_MAX = 512;

/** The options of a definition, with their defaults filled in. */
export interface Settings {
  readonly name: string;
  readonly maxDepth: number;
  readonly deduplicationWindow: number;
  readonly lanes: ReadonlyMap<string, LaneSettings>;
}

export interface LaneSettings {
  readonly retry: RetryPolicy;
  readonly lease: number;
  readonly rateLimit: { readonly max: number; readonly per: number } | undefined;
}

export interface State {
  lastId: number;
  lastConsumer: number;
  /** All deadlines are in *queue time*: the wall clock plus `offset`, which grows when the clock is set back. */
  offset: number;
  /** The queue time of the last change. */
  time: number;
  /** When the oldest deduplication id expires. */
  purgeAt: number;
  readonly lanes: Map<string, LaneState>;
}

export interface LaneState {
  /** The ready messages have the positions from `head` up to `tail`. A position is delivered only once. */
  head: number;
  tail: number;
  /** The last position of a suspect, which is a message that may crash its consumer. These positions are negative. */
  lastSuspect: number;
  /** When the first message of each timed index is due. */
  readonly dueAt: Record<Index, number>;
  /** The number of messages that are neither completed nor dead letters. */
  depth: number;
  delayed: number;
  dead: number;
  completed: number;
  retried: number;
  /** The consumers that have messages, by number. */
  readonly leases: Map<number, Lease>;
  /** The recent deliveries, for the rate limit. */
  grants: [until: number, count: number][];
}

/** The indexes of messages that are ordered by due time. */
export type Index = 'delayed' | 'suspect';

export interface Lease {
  /** The consumer's process and node, and the run of that thread. */
  readonly thread: string;
  readonly incarnation: string;
  positions: number[];
  expiresAt: number;
  /** The `lease` of the consumer's definition. Without it, the queue's own applies. */
  readonly duration?: number;
  /** Whether an activation may extend it. That happens only once between two renewals. */
  canExtend: boolean;
}

/** A message in one lane. */
export interface Entry {
  readonly id: number;
  /** Undefined if the payload is an item of its own. */
  readonly payload: Uint8Array | undefined;
  readonly size: number;
  readonly key: string | undefined;
  /** The wall-clock time. */
  readonly enqueuedAt: number;
  readonly dueAt: number;
  /** The failed attempts, and the crashes of consumers since the last one. */
  readonly attempts: number;
  readonly crashes: number;
}

/** The error of a dead letter. */
export interface StoredError {
  /** The error's name, such as `TypeError`. */
  readonly name: string;
  /** The first 300 characters of its message. */
  readonly message: string;
  /** Its code, if that is a string. */
  readonly code: string | undefined;
}

export interface DeadEntry extends Entry {
  readonly error: StoredError;
  readonly failedAt: number;
}

/** Exists while an ordering key has a message. The later ones are blocked, with the numbers from `head` up to `tail`. */
export type Chain = [head: number, tail: number];

export type RememberedId = [id: number, digest: string, expiresAt: number];

export const pad = (number: number): string => String(number).padStart(16, '0');

/** The keys of the items. */
export const KEYS = {
  ready: (lane: string, position: number): string => `${lane}/r/${position < 0 ? position : pad(position)}`,
  timed: (lane: string, index: Index, dueAt: number, id = 0): string =>
    `${lane}/${index}/${pad(dueAt)}/${id && pad(id)}`,
  chain: (lane: string, key: string): string => `${lane}/k/${key}`,
  blocked: (lane: string, key: string, number: number): string => `${lane}/b/${number}/${key}`,
  dead: (lane: string, id: number): string => `${lane}/x/${pad(id)}`,
  payload: (id: number): string => `#p/${pad(id)}`,
  /** The number of lanes that still need a payload. */
  references: (id: number): string => `#n/${pad(id)}`,
  id: (deduplicationId: string): string => `#i/${deduplicationId}`,
  expiry: (expiresAt: number, deduplicationId = ''): string => `#e/${pad(expiresAt)}/${deduplicationId}`,
} as const;

export const newState = (): State => ({
  lastId: 0,
  lastConsumer: 0,
  offset: 0,
  time: 0,
  purgeAt: Infinity,
  lanes: new Map(),
});

export const newLane = (): LaneState => ({
  head: 0,
  tail: 0,
  lastSuspect: 0,
  dueAt: { delayed: Infinity, suspect: Infinity },
  depth: 0,
  delayed: 0,
  dead: 0,
  completed: 0,
  retried: 0,
  leases: new Map(),
  grants: [],
});

/** Returns the queue time. It never goes back, so a clock that is set back does not prolong delays and leases. */
export function queueTime(state: State, wall: number): number {
  state.offset = Math.max(state.offset, state.time - wall);
  return wall + state.offset;
}

export function storedError({ name, message, code }: Error & { readonly code?: unknown }): StoredError {
  return {
    name: name.slice(0, 64),
    message: message.slice(0, 300),
    code: typeof code === 'string' ? code.slice(0, 64) : undefined,
  };
}

/**
 * What is stored for a queue or topic, which is one entity. Its state has only counters and leases. The messages are
 * items of its collection, so a deep queue needs no memory. A *lane* holds the messages of one subscription, and a
 * plain queue has one lane with an empty name.
 */

import type { StepId } from '@troupe/entity/internal';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import type { WorkPolicy } from '@troupe/service-kit/internal';

/** The version of the state and the items. */
export const FORMAT_VERSION = 1;
/** A larger payload is an item of its own, so that moving its message writes little. */
export const INLINE_BYTES_MAX: Threshold = threshold('queue.format.inlineBytesMax', 512, [1, 16]);
/** An entry keeps about this many bytes of `tellLog`, so that one handler can still move hundreds of entries. */
export const TELL_LOG_BYTES_MAX = 2_048;
export const PRIORITY_MAX: number = 2 ** 21;
/** The rank of a message is its priority plus `RANK_ZERO`. Queue time starts at `RANK_END`. */
export const RANK_ZERO: number = 2 * PRIORITY_MAX;
export const RANK_END: number = 2 * RANK_ZERO;
/** An active message with a priority has a position above this, which the ready log never reaches. */
export const RANKED_POSITIONS = 1e15;

/**
 * The state of a message that is stored.
 *
 * - `ready`: it waits for a consumer.
 * - `active`: a consumer has it.
 * - `delayed`: it has a delay or a backoff, and no consumer has found it due yet.
 * - `blocked`: it waits for an earlier message with its ordering key.
 * - `dead`: it is a dead letter.
 */
export type MessageState = 'ready' | 'active' | 'delayed' | 'blocked' | 'dead';

export const MESSAGE_STATES: readonly MessageState[] = ['ready', 'active', 'delayed', 'blocked', 'dead'];

/** The options of a definition, with their defaults filled in. */
export interface Settings {
  readonly name: string;
  readonly maxDepth: number;
  readonly deduplicationWindow: number;
  readonly lanes: ReadonlyMap<string, LaneSettings>;
}

export interface LaneSettings {
  readonly retry: WorkPolicy;
  readonly lease: number;
  readonly rateLimit: { readonly max: number; readonly per: number } | undefined;
}

export interface State {
  lastId: number;
  /** Replaces `lastId` in the state of an earlier release. See `message-ids.ts`. */
  lastClockId?: number;
  lastConsumer: number;
  /** All deadlines are in *queue time*: the wall clock plus `offset`, which grows when the clock is set back. */
  offset: number;
  /** The queue time of the last change. */
  time: number;
  /** When the oldest deduplication id expires. */
  purgeAt: number;
  readonly lanes: Map<string, LaneState>;
  /** The position of the last message that was admitted from the intake, and the key of the intake's marker. */
  intake?: { readonly position: number; readonly marker: string | undefined };
}

export interface LaneState {
  /** The ready messages have the positions from `head` up to `tail`. A position is delivered only once. */
  head: number;
  tail: number;
  /** The last position of a suspect, which is a message that may crash its consumer. These positions are negative. */
  lastSuspect: number;
  /** When the first message of each timed index is due. */
  readonly dueAt: Record<Index, number>;
  /** The number of messages that are neither completed nor dead letters. It includes the tombstones. */
  depth: number;
  delayed: number;
  dead: number;
  completed: number;
  retried: number;
  /** The consumers that have messages, by number. */
  readonly leases: Map<number, Lease>;
  /** The recent deliveries, for the rate limit. */
  grants: [until: number, count: number][];
  isPaused: boolean;
  /** The ready messages with a negative and with a positive priority. `delayed` includes them. */
  readonly ranked: Record<'early' | 'late', number>;
  lastRanked: number;
  /** The cancelled messages that are still stored. */
  readonly tombstones: Record<'ready' | 'blocked', number>;
  /** The positions of the active messages that have been cancelled. */
  readonly aborting: Set<number>;
  /** Set once a message has been looked up. `builtTo` is a key while the messages after it may lack their locators. */
  locators: { builtTo: string | undefined; stamp: string } | undefined;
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
  /** The bytes of the payload and the trace context. */
  readonly size: number;
  readonly key: string | undefined;
  /** The wall-clock time. */
  readonly enqueuedAt: number;
  readonly dueAt: number;
  /** The failed attempts, and the crashes of consumers since the last one. */
  readonly attempts: number;
  readonly crashes: number;
  /** A random number, which distinguishes it from a message with the same id in another store, or before a restore. */
  readonly nonce?: number;
  readonly priority?: number;
  /** While `dueAt` is a rank: the time that it replaces. */
  readonly wasDueAt?: number;
  /** The producer's trace context, or true if that is an item of its own. */
  readonly context?: Uint8Array | true;
  /** The failures that have used no attempt. */
  readonly deferrals?: number;
  /** The encoded calls of its failed attempts to entities, if they have sent tells. */
  readonly tellLog?: Uint8Array;
  /** The number of pages in the list of entities that its attempts have told. */
  readonly toldPages?: number;
  /** The deduplication id that a cancellation frees. It is absent in a topic, and for the id of a step. */
  readonly deduplicationId?: string;
  /** The id that then takes its place. */
  readonly callId?: string;
  readonly isCancelled?: true;
}

export interface ErrorRecord {
  readonly name: string;
  readonly message: string;
  readonly code: string | undefined;
  /** The encoded object of its other fields. */
  readonly fields?: Uint8Array | undefined;
}

export interface DeadEntry extends Entry {
  readonly error: ErrorRecord;
  readonly failedAt: number;
}

/** Exists while an ordering key has a message. The later ones are blocked, with the numbers from `head` up to `tail`. */
export type Chain = [head: number, tail: number];

export type RememberedId = [id: number, digest: string, expiresAt: number, step?: StepId];

export const pad = (number: number): string => String(number).padStart(16, '0');

/** The keys of the items. */
export const KEYS = {
  ready: (lane: string, position: number): string => `${lane}/r/${position < 0 ? position : pad(position)}`,
  timed: (lane: string, index: Index, dueAt: number, id = 0): string =>
    `${lane}/${index}/${pad(dueAt)}/${id && pad(id)}`,
  chain: (lane: string, key: string): string => `${lane}/k/${key}`,
  blocked: (lane: string, key: string, number: number): string => `${lane}/b/${number}/${key}`,
  dead: (lane: string, id: number): string => `${lane}/x/${pad(id)}`,
  locator: (lane: string, id: number): string => `${lane}/a/${id}`,
  alias: (id: number): string => `#a/${pad(id)}`,
  schedule: (name: string): string => `#s/${name}`,
  context: (id: number): string => `#c/${pad(id)}`,
  payload: (id: number): string => `#p/${pad(id)}`,
  told: (lane: string, id: number, page: number): string => `#t/${pad(id)}/${page}/${lane}`,
  /** The number of lanes that still need a payload. */
  references: (id: number): string => `#n/${pad(id)}`,
  id: (deduplicationId: string): string => `#i/${deduplicationId}`,
  expiry: (expiresAt: number, deduplicationId = ''): string => `#e/${pad(expiresAt)}/${deduplicationId}`,
} as const;

export const newState = (): State => ({
  lastId: 0,
  lastConsumer: 0,
  offset: 0,
  time: RANK_END,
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
  isPaused: false,
  ranked: { early: 0, late: 0 },
  lastRanked: 0,
  tombstones: { ready: 0, blocked: 0 },
  aborting: new Set(),
  locators: undefined,
});

export const activeIn = ({ leases }: LaneState): number =>
  leases.values().reduce((sum, { positions }) => sum + positions.length, 0);

export const depthOf = ({ depth, tombstones }: LaneState): number => depth - tombstones.ready - tombstones.blocked;

/** Returns the queue time. It never goes back, so a clock that is set back does not prolong delays and leases. */
export function queueTime(state: State, wall: number): number {
  state.offset = Math.max(state.offset, state.time - wall);
  return wall + state.offset;
}

/** The messages between members, and their validation. Arrays in one message are parallel, with one element for each key. */
import { type Entry, isEntry } from '../data/entry.ts';
import { isArrayOf, isFields, isInteger, isString } from '../guards.ts';
import { isRing, type Layout, type Ring } from '../ring/ring.ts';

export const MESSAGE_VERSION = 1;

/** @internal A message between members. */
export interface DhtMessage {
  readonly version: typeof MESSAGE_VERSION;
  readonly store: string;
  readonly origin?: string | undefined;
  /** Members exchange data only within one epoch. */
  readonly epoch: number;
  /** The sender's purge generation when it read or created the entries in the body. */
  readonly generation: number;
  readonly clock: number;
  readonly body: Body;
  /** Present while the sender is out of memory. */
  readonly isFull?: true;
}

export interface Entries {
  readonly keys: readonly string[];
  readonly entries: readonly Entry[];
}

/** The position of a pull in a partition: a leaf, and the last key already received from it. */
export type Cursor = readonly [leaf: number, after: string | null];

export const PURGE_PHASES = ['collect', 'mark', 'clean', 'remove'] as const;
export type PurgePhase = (typeof PURGE_PHASES)[number];

/** A reply repeats the `id` of its request. `indexes` are positions in the coordinator's batch. */
export type Body =
  | { readonly kind: 'ping' }
  | { readonly kind: 'ring'; readonly ring: Ring }
  /** A member sends this to itself to learn when its transferred partitions are durable. */
  | { readonly kind: 'transferred' }
  /** An empty write asks only for the recipient's clock. */
  | Exchange<'write', Indexed & Entries>
  | Exchange<'written', Indexed>
  /** The reply to a `durable` read waits until the replica's entries are on disk. */
  | Exchange<'read', Indexed & { readonly keys: readonly string[]; readonly durable: boolean }>
  | Exchange<'values', Indexed & { readonly entries: readonly (Entry | null)[] }>
  | Exchange<'handoff', Entries>
  | Exchange<'handed-off', object>
  /** Asks which of these partitions have a different Merkle root. */
  | Exchange<'compare', { readonly partitions: readonly number[]; readonly roots: readonly number[] }>
  | Exchange<'compared', { readonly partitions: readonly number[] }>
  /** Asks for the entries in the leaves whose hashes differ from these. */
  | Exchange<'pull', { readonly partition: number; readonly hashes: readonly number[]; readonly cursor: Cursor }>
  | Exchange<'chunk', Entries & { readonly cursor: Cursor | null }>
  | Exchange<'purge', Entries & { readonly phase: PurgePhase }>
  /** The acknowledgement of `collect` carries the member's tombstones. */
  | Exchange<'purged', Entries>;

type Exchange<Kind, Fields> = { readonly kind: Kind; readonly id: number } & Fields;
type Indexed = { readonly indexes: readonly number[] };

export type BodyOf<Kind extends Body['kind']> = Extract<Body, { kind: Kind }>;

type FieldName<T> = T extends unknown ? keyof T : never;
type UncheckedBody = Partial<Record<FieldName<Body>, unknown>>;

/** Returns whether a value is a well-formed message for a store with this layout. */
export function isDhtMessage(layout: Layout, message: unknown): message is DhtMessage {
  if (!isFields<DhtMessage>(message) || message.version !== MESSAGE_VERSION || !isString(message.store)) return false;
  const { epoch, generation, clock, body } = message;
  return isInteger(epoch) && isInteger(generation) && isInteger(clock) && isFields(body) && isBody(layout, body);
}

function isBody(layout: Layout, body: UncheckedBody): boolean {
  if (body.kind === 'ping' || body.kind === 'transferred') return true;
  if (body.kind === 'ring') return isRing(body.ring);
  if (!isInteger(body.id)) return false;
  const isPartition = (value: unknown): boolean => isInteger(value, 0, layout.partitions - 1);
  const isStored = (entry: unknown): boolean => isEntry(layout.conflicts, entry);
  const hasEntries = (): boolean => areParallel(body.keys, isString, body.entries, isStored);
  switch (body.kind) {
    case 'write':
      return hasEntries() && areParallel(body.indexes, isInteger, body.keys, isString);
    case 'written':
      return isArrayOf(body.indexes, isInteger);
    case 'read':
      return areParallel(body.indexes, isInteger, body.keys, isString) && typeof body.durable === 'boolean';
    case 'values':
      return areParallel(body.indexes, isInteger, body.entries, (entry) => entry === null || isStored(entry));
    case 'handoff':
    case 'purged':
      return hasEntries();
    case 'handed-off':
      return true;
    case 'compare':
      return areParallel(body.partitions, isPartition, body.roots, isInteger);
    case 'compared':
      return isArrayOf(body.partitions, isPartition);
    case 'pull':
      return isPartition(body.partition) && isArrayOf(body.hashes, isInteger) && isCursor(body.cursor);
    case 'chunk':
      return hasEntries() && (body.cursor === null || isCursor(body.cursor));
    case 'purge':
      return hasEntries() && PURGE_PHASES.includes(body.phase as PurgePhase);
    default:
      return false;
  }
}

type Check = (item: unknown) => boolean;

export function areParallel(left: unknown, isLeft: Check, right: unknown, isRight: Check): boolean {
  return isArrayOf(left, isLeft) && isArrayOf(right, isRight) && left.length === right.length;
}

export function isCursor(cursor: unknown): boolean {
  return Array.isArray(cursor) && isInteger(cursor[0]) && (cursor[1] === null || isString(cursor[1]));
}

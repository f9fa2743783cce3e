/**
 * The stored form of an entity: the MessagePack array `[format, type, version, state, reminders, requests]`. Format 2
 * appends a map with the fields of `Extras`. A record that needs none of them and has no cron reminder is written in
 * format 1, so that a rollback can still read it. Format 3 is format 2 with tells in attachments, which release 0.2
 * would lose. Format 4 has items that are still being migrated, which an earlier release would take for migrated.
 * Format 5 has a returned message, for which release 0.7 has no handler. In any format, an eighth element may hold the record's revision.
 */

import type { MessageContext } from '@troupe/actors';
import { isPlainMessagePack } from '@troupe/codec';
import { Packr } from 'msgpackr';

/**
 * `period` is 0 unless the reminder repeats at a fixed interval. `failures` counts the consecutive attempts that did not
 * succeed. A retry postpones `dueAt`, and `scheduledAt` then keeps the original time.
 */
export type Reminder = readonly [
  name: string,
  kind: string,
  dueAt: number,
  period: number,
  failures: number,
  payload: Uint8Array,
  scheduledAt?: number,
  cron?: readonly [expression: string, timeZone: string] | undefined,
];

/**
 * A call that was applied. The reply is empty if it has been discarded. Release 0.1 stored only the id and the reply.
 * Release 0.2 stores no digest of the payload, and keeps the later fields without reading them.
 */
export type Request = readonly [
  id: string,
  reply: Uint8Array,
  kind?: string | undefined,
  at?: number | undefined,
  digest?: number | undefined,
  erased?: 'by-this-call' | 'later' | undefined,
  step?: StepId,
];
export const RequestField = { Id: 0, Reply: 1, Kind: 2, At: 3, Digest: 4, Erased: 5, Step: 6 } as const;
export const stepOf = (request: Request): StepId | undefined => request[RequestField.Step];

/**
 * The workflow step that made a call. `entity` is the `type/key` of its run, and `run` distinguishes runs with that key.
 * A job has the entity of its queue, its id and the name of its subscription.
 */
export type StepId = readonly [entity: string, run: string, name: string, kind: 'step' | 'compensation' | 'job'];
export const StepField = { Entity: 0, Run: 1, Name: 2, Kind: 3 } as const;

/** Orders the messages of one shard: the epoch of its owner, and a counter of that owner. */
export type Sequence = readonly [epoch: number, serial: number];

export const compareSequences = (a: Sequence, b: Sequence): number => a[0] - b[0] || a[1] - b[1];

/** Consecutive messages of an outbox that are in an attachment, with the sequence of the first. */
export type OutboxRange = readonly [attachment: string, first: number, count: number, epoch: number, serial: number];

/** A message in an outbox. `to` is the receiver's `type/key`. */
export type OutboxRow = readonly [
  to: string,
  kind: string,
  epoch: number,
  serial: number,
  payload: Uint8Array,
  context: MessageContext | undefined,
  stepCall?: StepCall,
];

/** Identifies a tell that a step has handed over to its run. */
export type StepCall = readonly [requestId: string, step: StepId];

/** A message in an inbox. `from` is the sender's `type/key`, or empty. `attempts` counts those that were interrupted. */
export type InboxRow = readonly [
  from: string,
  kind: string,
  attempts: number,
  notBefore: number,
  payload: Uint8Array,
  context: MessageContext | undefined,
];

/** Consecutive ranges of items in the order of their keys, each with its first key. The last extends to the end. */
export type ItemVersions = readonly (readonly [from: string, version: number])[];

/** The optional parts of a record. */
export interface Extras {
  /** Set if the entity has no state, because it was erased or never changed. The record can be deleted at this time. */
  expiresAt?: number;
  /** Whether the collection may have items. */
  hasItems?: boolean;
  /** The items that have an earlier version than the state. */
  itemVersions?: ItemVersions;
  outbox?: {
    readonly retryAt: number;
    readonly failures: number;
    readonly messages: readonly OutboxRow[];
    readonly attached?: readonly OutboxRange[];
    /** In a custom store with a `storeId`: the messages of earlier epochs may have been sent without it. */
    readonly namedSince?: number;
  };
  attachments?: readonly (readonly [id: string, parts: number])[];
  /** The attachments with older request ids, newest first. */
  archive?: readonly (readonly [attachment: string, expiresAt: number, isErased: boolean])[];
  inbox?: readonly InboxRow[];
  /** The last message that was accepted from each sender. */
  marks?: readonly (readonly [from: string, epoch: number, serial: number])[];
  /** For each shard, the highest mark of its entities that has been dropped. */
  floors?: readonly (readonly [shard: number, epoch: number, serial: number])[];
  /** The messages that were set aside. `count` includes those that overflowed into the collection. */
  setAside?: {
    readonly count: number;
    readonly messages: readonly (readonly [id: string, message: Uint8Array])[];
    /** The number of returned messages among them, and of those that do not block an erase. */
    readonly returned?: readonly [all: number, erasable: number];
  };
}

/** The kind of a message that a service has returned to its sender. It has no handler. */
export const RETURNED = 'troupe:returned';

/** A decoded record, whose state is still encoded. */
export interface EntityRecord {
  readonly version: number;
  readonly state: Uint8Array;
  readonly reminders: readonly Reminder[];
  readonly requests: readonly Request[];
  readonly extras: Extras | undefined;
}

const FORMATS: readonly unknown[] = [1, 2, 3, 4, 5];
/** A revision is a MessagePack array of two 64-bit floats. */
const REVISION = { bytes: 19, array: 0x92, float: 0xcb } as const;
const NO_RECORD = new Uint8Array(0);
const packr = new Packr({ useRecords: false, copyBuffers: true, variableMapSize: true });
const SLAB_BYTES = 2 ** 16;
let slab = new Uint8Array(0);
let slabUsed = 0;

// msgpackr returns a view of its shared buffer, which the result must not keep alive.
/** Encodes a value as plain MessagePack, in a buffer of its own. */
export const pack = (value: unknown): Uint8Array => new Uint8Array(packr.pack(value));

/** @throws Error if the bytes are malformed */
export function unpack(bytes: Uint8Array): unknown {
  if (!isPlainMessagePack(bytes)) throw new Error('Its record is malformed.');
  // msgpackr adds a property to its input, after which the store's own array could not be sent to a node.
  return packr.unpack(bytes.subarray());
}

/**
 * Returns a view of a shared buffer. Copy it to keep it for longer than a save.
 *
 * @param marks The value of `extras.marks`, already encoded.
 * @param revision Distinguishes this save from all others of the entity.
 * @param packedRequests The value of `requests`, already encoded.
 */
export function encodeRecord(
  type: string,
  fields: EntityRecord,
  marks?: Uint8Array,
  revision?: Sequence,
  packedRequests?: Uint8Array,
): Uint8Array {
  const { version, state, reminders, requests, extras } = fields;
  const isPlain = extras === undefined && marks === undefined && !reminders.some((each) => each[7] !== undefined);
  const format = isPlain ? 1 : formatWith(extras ?? {});
  const row: unknown[] = [format, type, version, state, reminders, packedRequests ? 0 : requests];
  // The placeholder for the marks is the last byte.
  if (!isPlain) row.push(Object.assign({}, mapIds(extras ?? {}, escapeId), marks && { marks: 0 }));
  else if (revision !== undefined) row.push(undefined);
  const extrasBytes = packedRequests && row.length > 6 ? packr.pack(row[6]).length : 0;
  const head = packr.pack(row);
  const length = head.length + (packedRequests?.length ?? 1) - 1 + (marks?.length ?? 1) - 1;
  const record = allocate(revision === undefined ? length : length + REVISION.bytes);
  record.set(head);
  if (packedRequests !== undefined) {
    // Their placeholder is the byte before the extras.
    const at = head.length - extrasBytes - 1;
    record.copyWithin(at + packedRequests.length, at + 1, head.length);
    record.set(packedRequests, at);
  }
  if (marks !== undefined) record.set(marks, length - marks.length);
  if (revision !== undefined) appendRevision(record, length, revision);
  return record;
}

function formatWith({ setAside, inbox, outbox, itemVersions }: Extras): number {
  const isReturned = (row: InboxRow | OutboxRow): boolean => row[1] === RETURNED;
  if (setAside?.returned || inbox?.some(isReturned) || outbox?.messages.some(isReturned)) return 5;
  return itemVersions ? 4 : outbox?.attached ? 3 : 2;
}

function appendRevision(record: Uint8Array, at: number, [epoch, serial]: Sequence): void {
  const view = new DataView(record.buffer, record.byteOffset + at);
  // The first byte counts the elements.
  (record[0] as number)++;
  record[at] = REVISION.array;
  record[at + 1] = record[at + 10] = REVISION.float;
  view.setFloat64(2, epoch);
  view.setFloat64(11, serial);
}

/** Returns the `expected` of the change that replaces a record. */
export const endOf = (record: Uint8Array | undefined): Uint8Array =>
  record === undefined ? NO_RECORD : new Uint8Array(record.subarray(-16));

/** Allocating a buffer costs more than encoding a small record, so records share buffers. */
function allocate(length: number): Uint8Array {
  if (length > SLAB_BYTES / 8) return new Uint8Array(length);
  if (slabUsed + length > slab.length) [slab, slabUsed] = [new Uint8Array(SLAB_BYTES), 0];
  return slab.subarray(slabUsed, (slabUsed += length));
}

/** @throws Error if the record is malformed, of another type, or has a newer format. */
export function decodeRecord(type: string, record: Uint8Array): EntityRecord {
  const fields = unpack(record);
  const [format, stored, version, state, reminders, requests, extras] = Array.isArray(fields) ? fields : [];
  if (!FORMATS.includes(format))
    throw new Error(`Its record has format ${format}, but this version reads formats ${FORMATS.join(', ')}.`);
  const isValid =
    stored === type &&
    Number.isInteger(version) &&
    state instanceof Uint8Array &&
    areRows(reminders, ['string', 'string', 'number', 'number', 'number', 'bytes']) &&
    areRows(requests, ['string', 'bytes']) &&
    (format === 1 ? extras === undefined : areExtras(extras));
  if (!isValid) throw new Error('Its record is malformed.');
  return { version, state, reminders, requests, extras: extras && mapIds(extras, unescapeId) };
}

/** Like `decodeRecord`, but returns undefined for a record that cannot be read. */
export function peekRecord(type: string, record: Uint8Array): EntityRecord | undefined {
  try {
    return decodeRecord(type, record);
  } catch {
    return undefined;
  }
}

/** MessagePack strings are UTF-8, which has no lone surrogates. A `type/key` with one is stored as a JSON string. */
export const escapeId = (id: string): string => (id.isWellFormed() && id[0] !== '"' ? id : JSON.stringify(id));
export const unescapeId = (id: string): string => (id.startsWith('"') ? JSON.parse(id) : id);

/** Converts the `type/key` or the item's key in each row. It copies nothing in the usual case that none changes. */
function mapIds(extras: Extras, convert: (id: string) => string): Extras {
  const { outbox, inbox, marks, itemVersions } = extras;
  const changes = (rows: readonly (readonly [string, ...unknown[]])[] | undefined): boolean =>
    rows?.some((row) => convert(row[0]) !== row[0]) === true;
  if (!changes(outbox?.messages) && !changes(inbox) && !changes(marks) && !changes(itemVersions)) return extras;
  const map = <Row extends readonly [string, ...unknown[]]>(rows: readonly Row[]): Row[] =>
    rows.map((row) => row.with(0, convert(row[0])) as unknown as Row);
  return {
    ...extras,
    ...(outbox && { outbox: { ...outbox, messages: map(outbox.messages) } }),
    ...(inbox && { inbox: map(inbox) }),
    ...(marks && { marks: map(marks) }),
    ...(itemVersions && { itemVersions: map(itemVersions) }),
  };
}

function areExtras(extras: Extras | undefined): boolean {
  if (typeof extras !== 'object' || extras === null) return false;
  const { outbox, inbox = [], marks = [], floors = [], setAside, attachments = [], archive = [] } = extras;
  const message = ['string', 'string', 'number', 'number', 'bytes'];
  return (
    (outbox === undefined || areRows(outbox.messages, message)) &&
    areRows(outbox?.attached ?? [], ['string', 'number', 'number', 'number', 'number']) &&
    areRows(attachments, ['string', 'number']) &&
    areRows(archive, ['string', 'number', 'boolean']) &&
    areRows(extras.itemVersions ?? [], ['string', 'number']) &&
    areRows(inbox, message) &&
    areRows(marks, ['string', 'number', 'number']) &&
    areRows(floors, ['number', 'number', 'number']) &&
    (setAside === undefined || areRows(setAside.messages, ['string', 'bytes']))
  );
}

/** Whether `rows` is a list of arrays that start with values of these types. */
function areRows(rows: unknown, types: readonly string[]): boolean {
  const isRow = (row: unknown): boolean =>
    Array.isArray(row) &&
    types.every((type, at) => (type === 'bytes' ? row[at] instanceof Uint8Array : typeof row[at] === type));
  return Array.isArray(rows) && rows.every(isRow);
}

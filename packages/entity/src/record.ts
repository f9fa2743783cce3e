/**
 * The stored form of an entity: the MessagePack array `[1, type, version, state, reminders, requests]`. The state,
 * payloads and replies in it are self-contained frames of `@troupe/codec`, so they are read back equal or rejected.
 */

import * as util from 'node:util';
import { optionInvalid } from '@troupe/actors';
import { Decoder, Encoder, isPlainMessagePack, valueInspector } from '@troupe/codec';
import { Packr } from 'msgpackr';
import { entityError } from './errors.ts';

const FORMAT = 1;
export const RECORD_BYTES_MAX = 2 ** 20;

/** `period` is 0 for a reminder that fires once. `failures` counts the consecutive attempts that threw. */
export type Reminder = readonly [
  name: string,
  kind: string,
  dueAt: number,
  period: number,
  failures: number,
  payload: Uint8Array,
];
/** The id and the reply of a call that was applied. The reply is empty if it has been discarded. */
export type Request = readonly [id: string, reply: Uint8Array];

/** Everything that is stored for an entity. It is immutable. */
export interface Image {
  readonly state: Uint8Array;
  readonly reminders: readonly Reminder[];
  readonly requests: readonly Request[];
}

const packr = new Packr({ useRecords: false, copyBuffers: true });
const inspector = valueInspector(util);
const encoders = new Map<string, Encoder>();
const decoder = new Decoder();
let buffer: Uint8Array | undefined;

/** @param root Names the value in errors. @throws TROUPE_VALUE_REFUSED, TROUPE_ENTITY_TOO_LARGE */
export function encodeValue(root: 'state' | 'payload' | 'reply', value: unknown): Uint8Array {
  const encoder = encoders.get(root) ?? newEncoder(root);
  buffer ??= new Uint8Array(RECORD_BYTES_MAX);
  encoder.assertIdle();
  const end = encoder.encodeInto(value, buffer, 0, buffer.length);
  if (end === -1) throw tooLarge();
  if (encoder.transfers.length > 0) throw optionInvalid(`the ${root}`, 'free of buffers marked with move()', value);
  return buffer.slice(0, end);
}

function newEncoder(root: string): Encoder {
  const encoder = new Encoder({ inspector, root });
  // A full log makes the encoder write every object with its keys. Equal states then always have equal bytes.
  encoder.logTo({ append: () => false, rewind: () => {} });
  encoders.set(root, encoder);
  return encoder;
}

export function decodeValue(bytes: Uint8Array): unknown {
  decoder.reset();
  return decoder.decode(bytes, 0, bytes.length);
}

/** @throws TROUPE_ENTITY_TOO_LARGE */
export function mustFit({ state, reminders }: Image): void {
  let bytes = state.length;
  for (const [name, kind, , , , payload] of reminders) bytes += name.length + kind.length + payload.length;
  if (bytes > RECORD_BYTES_MAX) throw tooLarge();
}

export function encodeRecord(type: string, version: number, { state, reminders, requests }: Image): Uint8Array {
  // msgpackr returns a view of its shared buffer, which the record must not keep alive.
  return new Uint8Array(packr.pack([FORMAT, type, version, state, reminders, requests]));
}

/** @throws Error if the record is malformed, of another type, or has a newer format. */
export function decodeRecord(type: string, record: Uint8Array): Image & { readonly version: number } {
  if (!isPlainMessagePack(record)) throw new Error('Its record is malformed.');
  // msgpackr adds a property to its input, after which the store's own array could not be sent to a node.
  const fields: unknown = packr.unpack(record.subarray());
  const [format, stored, version, state, reminders, requests] = Array.isArray(fields) ? fields : [];
  if (format !== FORMAT) throw new Error(`Its record has format ${format}, but this version reads format ${FORMAT}.`);
  const isValid =
    stored === type &&
    Number.isInteger(version) &&
    state instanceof Uint8Array &&
    areRows(reminders, ['string', 'string', 'number', 'number', 'number']) &&
    areRows(requests, ['string']);
  if (!isValid) throw new Error('Its record is malformed.');
  return { version, state, reminders, requests };
}

/** Whether `rows` is a list of arrays, each with values of these types followed by bytes. */
function areRows(rows: unknown, types: readonly string[]): boolean {
  const isRow = (row: unknown): boolean =>
    Array.isArray(row) && types.every((type, at) => typeof row[at] === type) && row[types.length] instanceof Uint8Array;
  return Array.isArray(rows) && rows.every(isRow);
}

export function nextDue({ reminders }: Image): number | undefined {
  return reminders.length === 0 ? undefined : Math.min(...reminders.map(([, , dueAt]) => dueAt));
}

function tooLarge(): Error {
  return entityError(
    'TROUPE_ENTITY_TOO_LARGE',
    `Cannot save more than ${RECORD_BYTES_MAX} bytes for one entity. The call changed nothing. Split the data over several entities.`,
    { bytesMax: RECORD_BYTES_MAX },
  );
}

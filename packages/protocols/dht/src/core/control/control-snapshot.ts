/** The snapshot of the control machine: `[version, ring, ready, revision, rows, firstStarts?]`. Rows are handled in pages. */

import { type Threshold, threshold } from '@troupe/protocol/internal';
import { isValue, type Value } from '../data/operations.ts';
import { isArrayOf, isInteger, isString } from '../guards.ts';
import { arrayHeader, FORMAT_VERSION, malformed, packElements, Unpacker } from '../packing.ts';
import { isRing } from '../ring/ring.ts';
import type { ControlState } from './control-machine.ts';

type Row = readonly [key: string, value: Value, version: number];

const FIELDS = 5;
export const PAGE_BYTES: Threshold = threshold('dht.control-snapshot.pageBytes', 2 ** 18, [1, 64, 1_024]);
const ROW_OVERHEAD_BYTES = 128;

/** Estimates the memory that a strong key takes. */
export const rowBytes = (key: string, value: Value | null): number =>
  value === null ? 0 : ROW_OVERHEAD_BYTES + key.length + value.length;

/** Serializes the state as it is at the first step. */
export function* writeSnapshot(state: ControlState): Generator<void, Uint8Array[], void> {
  const { ring, ready, revision, keys, firstStarts } = state;
  const optional = firstStarts === undefined ? [] : [packElements([[...firstStarts]])];
  const [names, stored] = [[...keys.keys()], [...keys.values()]];
  const parts = [
    arrayHeader(FIELDS + optional.length),
    packElements([FORMAT_VERSION, ring, ready, revision]),
    arrayHeader(names.length),
  ];
  let rows: Row[] = [];
  let bytes = 0;
  for (const [at, [value, version]] of stored.entries()) {
    const key = names[at] as string;
    rows.push([key, value, version]);
    bytes += rowBytes(key, value);
    if (bytes < PAGE_BYTES.value) continue;
    parts.push(packElements(rows));
    [rows, bytes] = [[], 0];
    yield;
  }
  return [...parts, packElements(rows), ...optional];
}

/** @throws TROUPE_DHT_RECORD_MALFORMED */
export function* readSnapshot(data: Uint8Array): Generator<void, ControlState, void> {
  const reader = new Unpacker(data);
  const fields = reader.beginArray();
  const format = reader.next();
  if (format !== FORMAT_VERSION) throw malformed(`its version ${String(format)} is unknown`);
  const [ring, ready, revision] = [reader.next(), reader.next(), reader.next()];
  if (fields < FIELDS || (ring !== null && !isRing(ring)) || !isArrayOf(ready, isString) || !isInteger(revision))
    throw malformed('the snapshot has unexpected fields');
  const keys: ControlState['keys'] = new Map();
  let bytes = 0;
  for (let left = reader.beginArray(), pageEnd = PAGE_BYTES.value; left > 0; left--) {
    const row = reader.next();
    if (!isRow(row)) throw malformed('the snapshot has an invalid key');
    keys.set(row[0], [row[1], row[2]]);
    bytes += rowBytes(row[0], row[1]);
    if (bytes < pageEnd) continue;
    pageEnd = bytes + PAGE_BYTES.value;
    yield;
  }
  if (fields === FIELDS) return { ring, ready, revision, bytes, keys };
  const starts = reader.next();
  if (!isArrayOf(starts, isStart)) throw malformed('the snapshot has an invalid list of founders');
  return { ring, ready, revision, bytes, keys, firstStarts: new Map(starts) };
}

function isStart(start: unknown): start is [string, string | null] {
  return Array.isArray(start) && isString(start[0]) && (start[1] === null || isString(start[1]));
}

function isRow(row: unknown): row is Row {
  return Array.isArray(row) && isString(row[0]) && isValue(row[1]) && isInteger(row[2]);
}

/** Checks a member's log and damaged files against the stored formats, with msgpackr as an independent reader and writer. */

import {
  type Column,
  type DhtDurable,
  type DhtRecord,
  decodeRecord,
  type Entry,
  encodeRecord,
  type Ring,
  recordsOf,
  type Value,
} from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import { Packr } from 'msgpackr';
import { getEntry } from '../../../../packages/protocols/dht/src/core/data/merkle-store.ts';
import { foldRecord, indexEntries, indexEntry } from '../../../../packages/protocols/dht/src/core/data/records.ts';
import { damaged } from '../reference/damage.ts';
import { validRecord } from '../reference/grammar.ts';
import { chunksOf, isStamped, rowSize } from '../reference/versions.ts';
import { attempt, expect, type Run } from '../run.ts';

export const STORED_DATA = 'stored data is read back unchanged, and damaged data is rejected';
const MALFORMED = 'TROUPE_DHT_RECORD_MALFORMED';
const KEYS = ['', 'a', 'b', 'é', '\ud800'];

const packr = new Packr({ useRecords: false, mapsAsObjects: true, encodeUndefinedAsNil: true });
const unpack = (bytes: Uint8Array): unknown[] => packr.unpack(Uint8Array.from(bytes));

export function drawValue(run: Run): Value {
  const bytes = run.several(3, () => run.choose('byte', 2)).slice(1);
  return run.pick('value', [bytes.join(''), Uint8Array.from(bytes), Uint8Array.from(bytes), 'a\udc00']);
}

/** Stands in for the strings that the format stores as code units. */
function plain(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(plain);
  return (value as { utf16?: unknown })?.utf16 === undefined ? value : 'text';
}

export function checkDamage(
  run: Run,
  bytes: Uint8Array,
  isValid: (fields: unknown) => boolean,
  read: (bytes: Uint8Array) => object,
): void {
  const verdictOf = (data: Uint8Array): string => attempt(() => read(data) && 'valid');
  const fields = plain(unpack(bytes)) as unknown[];
  for (const variant of damaged(run, fields)) {
    const packed = Uint8Array.from(packr.pack(variant));
    expect(
      STORED_DATA,
      'The verdict',
      [verdictOf(packed), variant],
      [isValid(unpack(packed)) ? 'valid' : MALFORMED, variant],
    );
  }
  const extended = packr.pack([...fields, new Date(0)]);
  for (const data of [bytes.subarray(0, run.choose('length', bytes.length)), Uint8Array.from([...bytes, 0]), extended])
    expect(STORED_DATA, 'The verdict on data that is not one plain value', verdictOf(data), MALFORMED);
}

function drawEntry(run: Run, { layout }: Ring): Entry | null {
  if (run.oneIn(4, 'removed')) return null;
  const values = (): Value[] => run.several(3, () => drawValue(run)).slice(1);
  if (layout.conflicts === 'siblings') return run.several(4, values).map((each, i): Column => [`w${i}`, 2, each]);
  const register = [run.choose('stamp', 99) * 2 ** 40, run.choose('writer', 9), values()[0] ?? null] as const;
  return run.oneIn(3, 'expires') ? [...register, 500] : register;
}

/** Writes a log, and reads it in each of the ways that hosts do. */
export function checkLog(run: Run, ring: Ring): void {
  const written = run.several(6, (): DhtRecord => {
    const meta = { self: 'a' as NodeId, incarnation: 0, ring, generation: run.nextId(), clock: 2 ** 50 };
    const keys = run.several(4, () => run.pick('key', KEYS));
    return { meta: run.pick('meta', [null, meta]), keys, entries: keys.map(() => drawEntry(run, ring)) };
  });
  const log = written.map(encodeRecord);
  const hasExpiry = ({ entries }: DhtRecord): boolean => entries.some((entry) => typeof entry?.[3] === 'number');
  expect(
    STORED_DATA,
    'The format versions',
    log.map((bytes) => unpack(bytes)[0]),
    written.map((record) => (hasExpiry(record) ? 2 : 1)),
  );
  expect(STORED_DATA, 'The records', log.map(decodeRecord), written);
  checkDamage(run, run.pick('record', log), validRecord, decodeRecord);

  const rows = written.flatMap(({ keys, entries }) => keys.map((key, i) => [key, entries[i] ?? null] as const));
  const latest = KEYS.map((key) => new Map(rows).get(key) ?? undefined);
  const meta = written.findLast((record) => record.meta !== null)?.meta ?? null;
  const bytes = run.pick('record size', [1, 25, 52, 1_000]);
  const split = [...recordsOf({ meta, entries: rows }, bytes)];
  expect(
    STORED_DATA,
    'The record lengths',
    split.map(({ keys }) => keys.length).filter(Boolean),
    chunksOf(rows, bytes, rowSize).map(({ length }) => length),
  );
  for (const records of [written, split]) {
    const folded = records.reduce<DhtDurable | undefined>(foldRecord, undefined);
    expect(STORED_DATA, 'The folded log', [folded?.meta, KEYS.map((key) => folded?.entries.get(key))], [meta, latest]);
  }
  const index = indexEntries(ring.layout, []);
  for (const row of rows) indexEntry(index, ...row);
  const clock = Math.max(...rows.map(([, entry]) => (entry !== null && isStamped(entry) ? entry[0] : 0)));
  expect(
    STORED_DATA,
    'The indexed log',
    [index.clock, KEYS.map((key) => getEntry(index.store, key) ?? undefined)],
    [clock, latest],
  );
}

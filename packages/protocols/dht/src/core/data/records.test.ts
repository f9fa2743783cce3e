import type { NodeId } from '@troupe/protocol';
import { pack, unpack } from 'msgpackr';
import { expect, it } from 'vitest';
import { dht } from '../member/dht.ts';
import { createRing } from '../ring/ring.ts';
import type { Entry } from './entry.ts';
import {
  type DhtDurable,
  type DhtRecord,
  decodeRecord,
  encodeRecord,
  foldRecord,
  indexEntries,
  recordsOf,
} from './records.ts';

const meta = {
  self: 'a' as NodeId,
  incarnation: 0,
  ring: createRing({ store: 's' }, ['a']),
  generation: 2,
  clock: 2 ** 51,
};
const record: DhtRecord = {
  meta,
  keys: ['', '__proto__', 'lone \ud800', 'ключ', 'removed'],
  entries: [[2 ** 51, 7, Uint8Array.of(1, 2)], [1, 7, '\udc00'], [2, 7, null], [['a/1', 2, ['x', 'y']]], null],
};

it('decodes a record unchanged, without sharing memory with its bytes', () => {
  const bytes = encodeRecord(record);
  const decoded = decodeRecord(bytes);
  bytes.fill(0);
  expect(decoded).toEqual(record);
});

it('writes standard MessagePack that starts with the format version', () => {
  const bytes = encodeRecord({ meta: null, keys: ['a'], entries: [[5, 7, 'v']] });
  expect([...bytes]).toEqual([0x94, 1, 0xc0, 0x91, 0xa1, 0x61, 0x91, 0x93, 5, 7, 0xa1, 0x76]);
  expect(unpack(encodeRecord(record))[1]).toEqual(meta);
});

it('rejects a truncated record, a later version and invalid entries', () => {
  for (const bytes of [encodeRecord(record).subarray(0, 40), pack([3, null, [], []]), pack([1, null, ['a'], [[]]])]) {
    expect(() => decodeRecord(bytes)).toThrow(expect.objectContaining({ code: 'TROUPE_DHT_RECORD_MALFORMED' }));
  }
});

it('compacts a log into bounded records with the same fold', () => {
  const durable = foldRecord(foldRecord(undefined, record), { meta: null, keys: ['ключ'], entries: [null] });
  const compacted = [...recordsOf(durable, 50)];
  expect(compacted.map(({ keys }) => keys.length)).toEqual([2, 1]);
  expect(compacted.reduce<DhtDurable | undefined>(foldRecord, undefined)).toEqual(durable);
});

it('marks a record with a time to live as version 2', () => {
  const expiring: DhtRecord = {
    meta: null,
    keys: ['a', 'b'],
    entries: [
      [1, 2, 'value', 3],
      [1, 2, null, 3],
    ],
  };
  expect(unpack(encodeRecord(expiring))[0]).toBe(2);
  expect(decodeRecord(encodeRecord(expiring))).toEqual(expiring);
});

it('indexes entries, and a member takes the index over', () => {
  const ring = createRing({ store: 'test' }, ['a']);
  const entries = new Map(Array.from({ length: 10_000 }, (_, i): [string, Entry] => [`key-${i}`, [i, 1, 'value']]));
  const index = indexEntries(ring.layout, entries);
  const options = { self: 'a' as NodeId, nodes: [], ring };
  const state = dht.init(options, { meta: null, entries, index });
  expect(state.store).toBe(index.store);
  expect([state.clock, state.store.roots]).toEqual([9_999, dht.init(options, { meta: null, entries }).store.roots]);
});

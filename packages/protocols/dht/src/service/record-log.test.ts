import { nodeId } from '@troupe/protocol';
import { MemoryDisk } from '@troupe/storage';
import { repetitions } from '@troupe/test/repetitions';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { createRing, type DhtDurable, type DhtRecord, dht } from '../index.ts';
import { RecordLog } from './record-log.ts';

const ring = createRing({ store: 'store' }, ['a']);
const pause = async (): Promise<void> => {};
const newStore = () => new MemoryDisk().open('a', { owner: 'a', create: true }).open('log', { create: true });

const change = fc.tuple(
  fc.constantFrom('', 'a', 'b', 'c', 'd', '\ud800'),
  fc.option(fc.string({ maxLength: 200 }), { freq: 3 }),
);
const step = fc.record({ changes: fc.array(change, { maxLength: 3 }), hasMeta: fc.nat(9), reopens: fc.nat(9) });

it('replays to the same state as the uncleaned records, across reopenings', async () => {
  const property = fc.property(fc.array(step, { minLength: 1, maxLength: 80, size: 'max' }), async (steps) => {
    const store = newStore();
    let log = new RecordLog(store, 0);
    let expected: DhtDurable | undefined;
    for (const [clock, { changes, hasMeta, reopens }] of steps.entries()) {
      const record: DhtRecord = {
        meta: clock === 0 || hasMeta === 0 ? { self: nodeId('a'), incarnation: 0, ring, generation: 0, clock } : null,
        keys: changes.map(([key]) => key),
        entries: changes.map(([, value]) => (value === null ? null : [clock + 1, 0, value])),
      };
      log.append([record]);
      expected = dht.fold?.(expected, record);
      if (reopens > 0) continue;
      log = new RecordLog(store, 0);
      await log.load(pause);
    }
    let replayed: DhtDurable | undefined;
    await new RecordLog(store).load(pause, (record) => (replayed = dht.fold?.(replayed, record)));
    expect(replayed).toEqual(expected);
  });
  await fc.assert(property, { numRuns: repetitions(40) });
});

it('stays within a small multiple of the live data when one key is overwritten beside many cold ones', () => {
  const store = newStore();
  const log = new RecordLog(store, 0);
  const value = 'x'.repeat(1_000);
  for (let n = 0; n < 2_000; n++)
    log.append([{ meta: null, keys: [`${Math.min(n, 50)}`], entries: [[n + 1, 0, value]] }]);
  const bytes = store.entries(store.firstIndex, store.lastIndex + 1).reduce((sum, entry) => sum + entry.length, 0);
  expect(bytes).toBeLessThan(3 * 51 * value.length);
});

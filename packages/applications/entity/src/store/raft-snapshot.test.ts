import { atOnce, join, plainToBytes } from '@troupe/state-machine';
import { pagedSnapshots } from '@troupe/state-machine/internal';
import { expect, it } from 'vitest';
import { EntityTables } from './entity-tables.ts';
import { restored, writeSnapshot } from './raft-snapshot.ts';

const snapshotOf = pagedSnapshots(writeSnapshot, restored).snapshotInTurns;
const id = { type: 'T', key: 'a' };
const change = { ...id, shard: 0, epoch: 0, record: Uint8Array.of(1), dueAt: 7 };
const bytesOf = (tables: EntityTables) => atOnce(join(atOnce(snapshotOf(tables.data))));

it('writes the first format while no entity has a collection', () => {
  const tables = new EntityTables();
  tables.save([{ ...change, items: [['1', Uint8Array.of(2)]] }]);
  tables.save([{ ...change, items: [['1', undefined]] }]);
  const { epochs, types } = tables.data;
  expect(bytesOf(tables)).toEqual(plainToBytes({ epochs, types }));
  expect(atOnce(restored(bytesOf(tables)))).toEqual(tables.data);
});

it('keeps the state of its first step while commands are applied, and restores the indexes', () => {
  const tables = new EntityTables();
  const items = Array.from({ length: 200 }, (_, index) => [`${999 - index}`, new Uint8Array(1_000)] as const);
  tables.save([{ ...change, items }]);
  const before = bytesOf(tables);
  const steps = snapshotOf(tables.data);
  expect(steps.next().done).toBe(false);
  tables.save([{ ...change, items: [['800', undefined]] }]);
  tables.claim([0]);
  const bytes = atOnce(join(atOnce(steps)));
  expect(Buffer.compare(bytes, before)).toBe(0);
  const copy = new EntityTables(atOnce(restored(bytes)));
  expect(copy.listItems({ ...id, limit: 2, bytes: 9_999 }).map(([key]) => key)).toEqual(['800', '801']);
  expect(copy.due([0], 7, 9)).toEqual([{ ...id, dueAt: 7 }]);
});

it('rejects a newer format', () => {
  expect(() => atOnce(restored(plainToBytes(['entities 3'])))).toThrow(/has format entities 3/);
});

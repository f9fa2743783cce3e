/** The conformance suite of entity stores. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pg from 'pg';
import { createSystem, type System } from 'troupe';
import { type EntityChange, type EntityStore, type EntityStoreOption, openEntityStore } from 'troupe/entity';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { until } from '../until.ts';
import { hasPostgres, type Postgres, startPostgres } from './postgres.fixture.ts';

const root = mkdtempSync(join(tmpdir(), 'troupe-entity-stores-'));
let system: System;
let postgres: Postgres | undefined;
beforeAll(async () => {
  system = await createSystem({ nodes: 1, logLevel: 'fatal', handleSigterm: false });
  if (hasPostgres) postgres = await startPostgres();
}, 120_000);
afterAll(async () => {
  await system[Symbol.asyncDispose]();
  await postgres?.[Symbol.asyncDispose]();
  rmSync(root, { recursive: true });
});

const postgresOption = (table = 'troupe_entities') => ({
  postgres: {
    connectionString: postgres?.connectionString ?? '',
    table,
    query_timeout: 60_000,
    statement_timeout: 60_000,
  },
});
const STORES: readonly (readonly [name: string, option: () => EntityStoreOption, isAvailable: boolean])[] = [
  ['memory', () => 'memory', true],
  ['embedded', () => ({ directory: join(root, 'embedded') }), true],
  ['Raft', () => ({ raft: { nodes: ['n1'], storage: { directory: join(root, 'raft') } } }), true],
  ['PostgreSQL (needs postgres)', postgresOption, hasPostgres],
];
const ODD_KEYS = [
  '',
  '\0',
  'a',
  'a\0',
  "a'; DROP TABLE x; --",
  'user:1',
  '\ud800',
  '\ud801',
  '😀',
  '\uffff'.repeat(512),
];
const textOf = (record: Uint8Array | undefined) => record && Buffer.from(record).toString();

async function writer(store: EntityStore, type: string, shard: number) {
  const [epoch = 0] = await store.claim([shard]);
  return (key: string, text: string | undefined, dueAt?: number): EntityChange => {
    const record = text === undefined ? undefined : new Uint8Array(Buffer.from(text));
    return { type, key, shard, epoch, record, dueAt };
  };
}

for (const [name, option, isAvailable] of STORES)
  describe.skipIf(!isAvailable)(`the ${name} store`, () => {
    let store: EntityStore;
    beforeAll(async () => {
      store = await openEntityStore(system, option());
    });
    afterAll(() => store.close());
    const load = async (type: string, ...keys: string[]) =>
      (await store.load(keys.map((key) => ({ type, key })))).map(textOf);

    it('keeps every string apart as a key, and lists keys in order, page by page', async () => {
      const change = await writer(store, 'keys', 1);
      const neighbour = { ...change('sa', 'another type'), type: 'key' };
      expect(await store.save([...ODD_KEYS.map((key, index) => change(key, `${index}`)), neighbour])).toEqual([]);
      expect(await load('keys', ...ODD_KEYS, 'missing')).toEqual([
        ...ODD_KEYS.map((_, index) => `${index}`),
        undefined,
      ]);
      const listed: string[] = [];
      for (
        let page = await store.keys('keys', undefined, 1);
        page.length > 0;
        page = await store.keys('keys', listed.at(-1), 3)
      )
        listed.push(...page);
      expect(listed).toEqual(ODD_KEYS.toSorted());
      await store.save([change('a', undefined), change('never saved', undefined)]);
      expect(await load('keys', 'a')).toEqual([undefined]);
      expect(await store.keys('keys', '\0', 1)).toEqual(['a\0']);
    });

    it('cluster-1: fences off the saves of an earlier epoch, and only those', async () => {
      const [old, other] = [await writer(store, 'fence', 2), await writer(store, 'fence', 3)];
      await store.save([old('a', 'first')]);
      const current = await writer(store, 'fence', 2);
      expect(await store.save([old('a', undefined), other('b', 'kept'), old('c', 'late')])).toEqual([0, 2]);
      expect(await load('fence', 'a', 'b', 'c')).toEqual(['first', 'kept', undefined]);
      expect(await store.epochs([3, 2])).toEqual([other('', '').epoch, current('', '').epoch]);
      expect(await store.save([current('a', 'second')])).toEqual([]);
    });

    it('orders a save and a concurrent claim: the new owner loads the save, or the save is fenced off', async () => {
      for (let round = 0; round < 20; round++) {
        const change = await writer(store, 'race', 4);
        const takeOver = async () => store.claim([5, 4]).then(() => load('race', `${round}`));
        const early = round % 2 === 0 ? takeOver() : undefined;
        const [fenced, [seen]] = await Promise.all([store.save([change(`${round}`, 'saved')]), early ?? takeOver()]);
        expect(seen).toBe(fenced.length === 0 ? 'saved' : undefined);
        expect(await load('race', `${round}`)).toEqual([seen]);
      }
    });

    it('finds due entities of the given shards, earliest first, by their last save', async () => {
      const [change, other] = [await writer(store, 'due', 6), await writer(store, 'due', 7)];
      await store.save(Array.from({ length: 300 }, (_, index) => other(`other ${index}`, '', 5)));
      await store.save(['moved', 'erased', 'cleared'].map((key) => change(key, '', 10)));
      await store.save([
        change('moved', '', 30),
        change('erased', undefined),
        change('cleared', ''),
        change('\ud800', '', 20),
      ]);
      const due = [
        { type: 'due', key: '\ud800', dueAt: 20 },
        { type: 'due', key: 'moved', dueAt: 30 },
      ];
      expect(await store.due([6], 30, 10)).toEqual(due);
      expect(await store.due([6], 29, 10)).toEqual(due.slice(0, 1));
      expect(await store.due([6], 30, 1)).toEqual(due.slice(0, 1));
    });

    it('saves and loads a batch of large records', async () => {
      const [stale, change] = [await writer(store, 'large', 8), await writer(store, 'large', 8)];
      const keys = ['a', 'b', 'c', 'd', 'e'];
      expect(await store.save([...keys.map((key) => change(key, key.repeat(2 ** 20))), stale('f', '')])).toEqual([5]);
      expect((await load('large', ...keys)).map((text) => `${text?.at(-1)}${text?.length}`)).toEqual(
        keys.map((key) => `${key}1048576`),
      );
    });

    it.skipIf(name === 'memory')('keeps records, reminders and epochs when it is reopened', async () => {
      const change = await writer(store, 'reopened', 9);
      await store.save([change('a', 'kept', 7)]);
      await store.close();
      await expect(load('reopened', 'a')).rejects.toMatchObject({ code: 'TROUPE_ENTITY_STORE_UNAVAILABLE' });
      store = await openEntityStore(system, option());
      expect(await load('reopened', 'a')).toEqual(['kept']);
      expect(await store.due([9], 7, 10)).toEqual([{ type: 'reopened', key: 'a', dueAt: 7 }]);
      expect(await store.claim([9])).toEqual([change('', '').epoch + 1]);
    });
  });

it.each([[undefined], [{}], [{ directory: '' }], [{ raft: { replicas: 3 } }], [{ postgres: { table: 'a; b' } }]])(
  'rejects the store option %j',
  (option) => expect(openEntityStore(system, option as never)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' }),
);

describe.skipIf(!hasPostgres)('the PostgreSQL store (needs postgres)', () => {
  it('is unavailable while the server is down, and keeps acknowledged saves through a crash', async () => {
    const store = await openEntityStore(system, postgresOption('crash'));
    const change = await writer(store, 'crash', 0);
    await store.save([change('a', 'kept')]);
    await postgres?.kill();
    await expect(store.save([change('b', '')])).rejects.toMatchObject({ code: 'TROUPE_ENTITY_STORE_UNAVAILABLE' });
    await postgres?.restart();
    await until(() => store.keys('crash', undefined, 1).catch(() => undefined));
    expect(await store.keys('crash', undefined, 10)).toEqual(['a']);
    await store.close();
  });

  it('rejects tables of a newer format', async () => {
    const client = new pg.Client(postgres?.connectionString);
    await client.connect();
    await client.query('CREATE TABLE newer_format AS SELECT 2 AS format');
    await client.end();
    await expect(openEntityStore(system, postgresOption('newer'))).rejects.toMatchObject({
      code: 'TROUPE_ENTITY_STORE_VERSION',
    });
  });
});

it.skipIf(!hasPostgres)('names the pg package if it is not installed', async () => {
  vi.doMock('pg', () => Promise.reject(new Error('Cannot find package')));
  await expect(openEntityStore(system, postgresOption())).rejects.toMatchObject({
    code: 'TROUPE_ENTITY_STORE_CLIENT_MISSING',
  });
  vi.doUnmock('pg');
});

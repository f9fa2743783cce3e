import { join } from 'node:path';
import { openTable } from '@troupe/storage';
import pg from 'pg';
import { createSystem, type System } from 'troupe';
import { type EntityStoreOption, openEntityStore } from 'troupe/entity';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { suiteDirectory } from '../directories.ts';
import { until } from '../until.ts';
import { hasPostgres, type Postgres, startPostgres } from './postgres.fixture.ts';
import { put, storeConformance, writer } from './store-conformance.fixture.ts';

const root = suiteDirectory();
let system: System;
let postgres: Postgres | undefined;
beforeAll(async () => {
  system = await createSystem({ nodes: 1, logLevel: 'fatal', handleSigterm: false });
  if (hasPostgres) postgres = await startPostgres();
}, 120_000);
afterAll(async () => {
  await system[Symbol.asyncDispose]();
  await postgres?.[Symbol.asyncDispose]();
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

for (const [name, option, isAvailable] of STORES)
  describe.skipIf(!isAvailable)(`the ${name} store`, () =>
    storeConformance(() => openEntityStore(system, option()), name !== 'memory'),
  );

describe('the files of the embedded store', () => {
  /** The first bytes of its keys, as in docs/reference/formats.md. */
  const Tag = { Collections: 3, Item: 5, Dropped: 6 };
  const rowsOf = async (path: string, tag: number) => {
    const table = await openTable({ path, owner: 'entities 1' });
    const { length } = table.keys(Uint8Array.of(tag), Uint8Array.of(tag + 1), 10_000);
    await table.close();
    return length;
  };

  it('erases a collection without deleting its items, and deletes them in later commits, also after a restart', async () => {
    const directory = join(root, 'sweep');
    let store = await openEntityStore(system, { directory });
    const change = await writer(store, 'sweep', 0);
    const items = Array.from({ length: 5_000 }, (_, index) => put(`${index}`, ''));
    await store.save([
      { ...change('erased', ''), items },
      { ...change('kept', ''), items: items.slice(0, 3) },
    ]);
    await Promise.all([store.save([change('erased', undefined)]), store.close()]);
    expect(await rowsOf(directory, Tag.Item)).toBe(5_003);
    store = await openEntityStore(system, { directory });
    for (let commit = 0; commit < 5; commit++) await store.claim([0]);
    await store.close();
    expect([await rowsOf(directory, Tag.Item), await rowsOf(directory, Tag.Dropped)]).toEqual([3, 0]);
  });

  it('rejects collections of a newer format', async () => {
    const directory = join(root, 'newer');
    const table = await openTable({ path: directory, owner: 'entities 1' });
    await table.commit([[Uint8Array.of(Tag.Collections), Uint8Array.of(2)]]);
    await table.close();
    for (let attempt = 0; attempt < 2; attempt++)
      await expect(openEntityStore(system, { directory })).rejects.toMatchObject({
        code: 'TROUPE_ENTITY_STORE_VERSION',
      });
  });
});

it.each([
  ['embedded', { directory: join(root, 'locked') }],
  ['Raft', { raft: { nodes: ['main'], storage: { directory: join(root, 'locked-raft') } } }],
])('does not let a second system open the directory of the %s store', async (_name, option) => {
  await using second = await createSystem({ logLevel: 'fatal', handleSigterm: false });
  const store = await openEntityStore(system, option);
  await expect(openEntityStore(second, option)).rejects.toMatchObject({ code: 'TROUPE_STORAGE_LOCKED' });
  await store.close();
});

it('accepts a custom store without collections, and rejects one with half of their methods', async () => {
  const { loadItems: _, listItems, ...released } = await openEntityStore(system, 'memory');
  const store = await openEntityStore(system, released);
  expect([store.listItems, store.isExclusive]).toEqual([undefined, false]);
  await expect(openEntityStore(system, { ...released, listItems } as never)).rejects.toMatchObject({
    code: 'TROUPE_OPTION_INVALID',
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

/** The PostgreSQL store's options, its batches of reads, and its behaviour after lost commits or a copy of its tables. */

import pg from 'pg';
import { createSystem, type Logger, type System } from 'troupe';
import { defineEntity, openEntityStore, type PostgresStoreOptions, startEntities } from 'troupe/entity';
import * as queue from 'troupe/queue';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { until } from '../until.ts';
import { hasPostgres, type Postgres, startPostgres } from './postgres.fixture.ts';
import { put, textOf, writer } from './store-conformance.fixture.ts';

const Note = defineEntity(import.meta, 'Note', {
  init: () => ({ text: '' }),
  on: {
    write: (state, text: string) => void (state.text = text),
    read: (state) => state.text,
    erase: (_state, _none: undefined, ctx) => ctx.erase(),
  },
});
const Jobs = queue.defineQueue(import.meta, 'Jobs');

describe.skipIf(!hasPostgres)('the PostgreSQL store (needs postgres)', () => {
  const logged: string[] = [];
  const log = (_fields: unknown, message?: string) => void logged.push(`${message}`);
  const logger: Logger = { trace() {}, debug() {}, info: log, warn: log, error: log, fatal: log };
  let system: System;
  let server: Postgres;
  let admin: pg.Pool;
  beforeAll(async () => {
    system = await createSystem({ logger, handleSigterm: false, askTimeout: 60_000 });
    server = await startPostgres();
    admin = new pg.Pool({ connectionString: server.connectionString, maxUses: 1 }).on('error', () => {});
  }, 120_000);
  afterAll(async () => {
    await system[Symbol.asyncDispose]();
    await admin.end();
    await server[Symbol.asyncDispose]();
  });
  const storageOf = (options: PostgresStoreOptions) => ({
    postgres: { connectionString: server.connectionString, query_timeout: 60_000, ...options },
  });
  async function open(options: PostgresStoreOptions) {
    const store = await openEntityStore(system, storageOf(options));
    onTestFinished(() => store.close());
    return store;
  }

  it('creates its tables only if it may, also in concurrent starts, and reports unknown options', async () => {
    await expect(open({ table: 'fresh', create: false })).rejects.toMatchObject({ code: 'TROUPE_STORAGE_MISSING' });
    await Promise.all([1, 2, 3].map(() => open({ table: 'fresh' })));
    expect(logged.splice(0)).toContain('created a new, empty store');
    await open({ table: 'fresh', create: false, shema: 'app' });
    expect(logged).toEqual([expect.stringMatching(/ignored.*: shema\./)]);
  });

  it('does not scan tables that were empty when the plan of a save was cached', async () => {
    const store = await openEntityStore(system, storageOf({ table: 'planned', max: 1 }));
    const [epoch = 0] = await store.claim([0]);
    await admin.query('VACUUM ANALYZE planned, planned_collections, planned_items');
    const record = Uint8Array.of(1);
    const save = (keys: string[], value: Uint8Array | undefined) =>
      store.save([
        { type: 'T', key: 'k', shard: 0, epoch, record, dueAt: undefined, items: keys.map((key) => [key, value]) },
      ]);
    const keys = Array.from({ length: 500 }, (_, index) => `${index}`);
    for (const key of keys.slice(0, 10)) await save([key], undefined);
    await save(keys, record);
    await save(keys, undefined);
    await store.close();
    const text = `SELECT (seq_tup_read + idx_tup_fetch)::integer AS reads FROM pg_stat_user_tables
      WHERE relname = 'planned_items' AND n_tup_del = ${keys.length}`;
    await expect.poll(async () => (await admin.query(text)).rowCount, { timeout: 30_000 }).toBe(1);
    expect((await admin.query(text)).rows[0].reads).toBeLessThan(4 * keys.length);
  });

  it("uses the application's pool whatever its parsers, and leaves it open and unchanged", async () => {
    const types = { getTypeParser: () => (text: unknown) => `parsed ${text}` };
    const settings = { max: 1, types, binary: true, options: '-c bytea_output=escape' };
    const pool = new pg.Pool({ connectionString: server.connectionString, ...settings });
    const store = await openEntityStore(system, { postgres: { pool, table: 'pooled', query_timeout: 60_000 } });
    await store.save([(await writer(store, 'T', 200))('k', '\\x\0größe')]);
    expect((await store.load([{ type: 'T', key: 'k' }])).map(textOf)).toEqual(['\\x\0größe']);
    await store.close();
    expect((await pool.query('SHOW statement_timeout')).rows).toEqual([{ statement_timeout: 'parsed 0' }]);
    await pool.end();
  });

  it('combines concurrent reads, and splits replies by their size', async () => {
    const pool = new pg.Pool({ connectionString: server.connectionString });
    onTestFinished(() => pool.end());
    const store = await open({ pool, table: 'batched' });
    const change = await writer(store, 'T', 0);
    const keys = Array.from({ length: 90 }, (_, index) => `${index + 10}`);
    const large = keys.slice(0, 7).map((key, index) => put(key, 'x'.repeat(1_000_000 + index)));
    await store.save([
      { ...change('small', ''), items: keys.map((key) => put(key, key)) },
      { ...change('large', ''), items: large },
    ]);
    let statements = 0;
    pool.on('acquire', () => statements++);
    const list = (key: string, start: string, limit: number) =>
      store.listItems?.({ type: 'T', key, start, limit, bytes: 99 });
    const values = await Promise.all(keys.map((item) => store.loadItems?.([{ type: 'T', key: 'small', item }])));
    const pages = await Promise.all([...keys, 'none'].map((start, index) => list('small', start, 1 + (index % 3))));
    expect(values.flat().map(textOf)).toEqual(keys);
    expect(pages.map((page) => page?.map(([key]) => key))).toEqual(
      pages.map((_, at) => keys.slice(at, at + 1 + (at % 3))),
    );
    expect(statements).toBe(4);
    const largePages = await Promise.all(large.map(([start]) => list('large', start, 2)));
    expect(largePages.flat().map((item) => item?.[1].length)).toEqual(large.map(([, value]) => value?.length));
    expect(statements).toBe(6);
  });

  it('saves while its reads are blocked', async () => {
    const store = await open({ table: 'blocked' });
    const change = await writer(store, 'T', 0);
    const blocker = await admin.connect();
    await blocker.query('BEGIN; LOCK blocked_collections');
    const reading = store.loadItems?.(Array.from({ length: 6_000 }, () => ({ type: 'T', key: 'k', item: '' })));
    await until(async () => (await admin.query('SELECT FROM pg_locks WHERE NOT granted')).rows.length >= 2);
    expect(await store.save([change('k', '')])).toEqual([]);
    blocker.release();
    expect(await reading).toHaveLength(6_000);
  });

  it.each(['PostgreSQL', 'memory'])('rejects a change that expects another record in %s', async (name) => {
    const store = await (name === 'memory' ? openEntityStore(system, name) : open({ table: 'versions' }));
    const change = await writer(store, 'T', 0);
    await store.save([...'abcd'].map((key) => change(key, 'old v1')));
    const versions = { a: 'v1', b: 'v2', c: '', d: 'very old v1', e: '', f: 'v1' };
    const changes = Object.entries(versions).map(([key, version]) => ({
      ...change(key, 'new'),
      expected: Buffer.from(version),
      items: [put('item', key)],
    }));
    expect(await store.save(changes)).toEqual([1, 2, 3, 5]);
    expect((await store.load(changes)).map(textOf)).toEqual(['new', 'old v1', 'old v1', 'old v1', 'new', undefined]);
    const items = await store.loadItems?.(changes.map((each) => ({ ...each, item: 'item' })));
    expect(items?.map(textOf).join('')).toBe('ae');
  });

  it('repeats no epoch and no number of a collection when its counters go back', async () => {
    const store = await open({ table: 'copied' });
    const before = (await writer(store, 'T', 0))('ann', '');
    await store.save([{ ...before, items: [put('title', 'of ann')] }]);
    await admin.query(
      'ALTER SEQUENCE copied_numbers RESTART; UPDATE copied_shards SET epoch = 0; SELECT pg_sleep(0.002)',
    );
    const after = (await writer(store, 'T', 0))('bob', '');
    await store.save([{ ...after, items: [put('title', 'of bob')] }]);
    const titles = await store.loadItems?.([before, after].map((each) => ({ ...each, item: 'title' })));
    expect([titles?.map(textOf), after.epoch > before.epoch]).toEqual([['of ann', 'of bob'], true]);
  });

  it('lists no erased key, and rejects a service of another kind', async () => {
    const storage = storageOf({ table: 'listed' });
    await using entities = await startEntities(system, { entities: [Note], storage });
    for (const key of 'abc') await system.entity(Note, key).ask.write(key.repeat(key === 'a' ? 9_000 : 1));
    await system.entity(Note, 'b').ask.erase(undefined, { requestId: 'keeps the record' });
    const keys: string[] = [];
    for await (const key of entities.keys(Note)) keys.push(key);
    expect(keys).toEqual(['a', 'c']);
    // While the entities run, the start would fail because the store is in use.
    await entities[Symbol.asyncDispose]();
    await expect(queue.start(system, { queues: [Jobs], storage })).rejects.toThrow(/belongs to the entity service/);
  });

  it('loads all entities again after a failover, and saves nothing under a claim from before it', async () => {
    const store = await open({ table: 'claimed' });
    const change = await writer(store, 'T', 0);
    await using _entities = await startEntities(system, {
      entities: [Note],
      storage: storageOf({ table: 'failover' }),
    });
    const { ask } = system.entity(Note, 'a');
    await ask.write('replicated');
    await admin.query('CREATE TABLE replica AS TABLE failover');
    await ask.write('lost');
    await admin.query('DELETE FROM failover; INSERT INTO failover TABLE replica');
    await server.kill();
    await server.restart();
    await until(() => logged.some((line) => line.includes('restarted or failed over')));
    await until(async () => (await ask.read().catch(() => '')) === 'replicated');
    await expect(store.save([change('k', '')])).rejects.toThrow(/restarted or failed over/);
    expect(await store.keys('T', undefined, 1)).toEqual([]);
    expect(await store.save([(await writer(store, 'T', 0))('k', '')])).toEqual([]);
  });
});

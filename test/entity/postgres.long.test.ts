/** The PostgreSQL store behind a pooler, and on servers with unsafe settings or restricted roles. */

import pg from 'pg';
import { createSystem, type Logger, type System } from 'troupe';
import { openEntityStore, type PostgresStoreOptions } from 'troupe/entity';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { until } from '../until.ts';
import { hasPgBouncer, hasPostgres, type Postgres, startPgBouncer, startPostgres } from './postgres.fixture.ts';
import { put, storeConformance, writer } from './store-conformance.fixture.ts';

describe.skipIf(!hasPostgres)('the PostgreSQL store (needs postgres)', () => {
  const warnings: string[] = [];
  const ignore = () => {};
  const logger: Logger = {
    ...{ trace: ignore, debug: ignore, info: ignore, error: ignore, fatal: ignore },
    warn: (_fields: unknown, message?: string) => void warnings.push(`${message}`),
  };
  let system: System;
  let postgres: Postgres;
  beforeAll(async () => {
    system = await createSystem({ logger, handleSigterm: false });
    postgres = await startPostgres();
  }, 120_000);
  beforeEach(() => void warnings.splice(0));
  afterAll(async () => {
    await system[Symbol.asyncDispose]();
    await postgres[Symbol.asyncDispose]();
  });
  const open = (options: PostgresStoreOptions) =>
    openEntityStore(system, { postgres: { connectionString: postgres.connectionString, ...options } });
  async function sql(text: string, { connectionString }: { connectionString: string } = postgres) {
    const client = new pg.Client(connectionString);
    await client.connect();
    return (await client.query(text).finally(() => client.end())).rows;
  }

  describe.skipIf(!hasPgBouncer)('behind PgBouncer (needs pgbouncer)', () => {
    let pooler: Awaited<ReturnType<typeof startPgBouncer>>;
    beforeAll(async () => {
      pooler = await startPgBouncer(postgres);
    });
    afterAll(() => pooler[Symbol.asyncDispose]());
    storeConformance(() => open({ connectionString: pooler.connectionString }));

    it('leaves no setting on the connections that other clients share', async () => {
      expect(await sql('SHOW statement_timeout', pooler)).toEqual([{ statement_timeout: '0' }]);
    });
  });

  it('limits the time of a statement on a direct connection', async () => {
    const store = await open({ table: 'timed' });
    await sql(`ALTER TABLE timed ADD COLUMN timeout text DEFAULT current_setting('statement_timeout')`);
    await store.save([(await writer(store, 'timed', 0))('a', '')]);
    await store.close();
    expect(await sql('SELECT timeout FROM timed')).toEqual([{ timeout: '5s' }]);
  });

  it('deletes the items of an erased collection in the background', async () => {
    const store = await open({ table: 'sweep' });
    const change = await writer(store, 'sweep', 0);
    const items = Array.from({ length: 5_000 }, (_, index) => put(`${index}`, ''));
    await store.save([
      { ...change('erased', ''), items },
      { ...change('kept', ''), items: items.slice(0, 3) },
    ]);
    await store.save([change('erased', undefined)]);
    await until(async () => (await sql('SELECT FROM sweep_dropped')).length === 0);
    expect(await sql('SELECT FROM sweep_items')).toHaveLength(3);
    await store.close();
  });

  it('finishes deleting the items of an erased collection when it closes', async () => {
    const store = await open({ table: 'closing' });
    const change = await writer(store, 'closing', 0);
    const items = Array.from({ length: 9_000 }, (_, index) => put(`${index}`, ''));
    await store.save([{ ...change('erased', ''), items }]);
    await store.save([change('erased', undefined)]);
    await store.close();
    expect(await sql('SELECT FROM closing_items')).toHaveLength(0);
  });

  it('works without collections for a role that may only use the tables of records', async () => {
    await (await open({ table: 'limited' })).close();
    await sql(`DROP TABLE limited_item_version, limited_collections, limited_items, limited_dropped;
      REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE ROLE app LOGIN;
      GRANT SELECT, INSERT, UPDATE, DELETE ON limited, limited_shards, limited_format TO app`);
    const store = await open({
      table: 'limited',
      connectionString: postgres.connectionString.replace('test@', 'app@'),
    });
    const change = await writer(store, 'limited', 0);
    await store.save([change('a', ''), change('b', undefined)]);
    expect([await store.keys('limited', undefined, 9), store.listItems]).toEqual([['a'], undefined]);
    expect(warnings).toEqual([expect.stringContaining('cannot use collections')]);
    await store.close();
  });

  it('reports unsafe settings after a failover, and loses nothing with synchronous_commit=off', async () => {
    const store = await open({ table: 'unsafe' });
    expect(warnings).toEqual([]);
    await postgres.kill();
    await postgres.restart('synchronous_commit=off', 'fsync=off', 'wal_writer_delay=10s');
    await until(() => store.epochs([0]).catch(() => undefined));
    const change = await writer(store, 'unsafe', 0);
    const keys = [...'abcdef'];
    await Promise.all(keys.map((key) => store.save([change(key, '')])));
    expect(warnings).toEqual([expect.stringContaining('fsync=off'), expect.stringContaining('synchronous_commit=off')]);
    await postgres.kill();
    await postgres.restart();
    await until(() => store.epochs([0]).catch(() => undefined));
    expect(await store.keys('unsafe', undefined, 9)).toEqual(keys);
    await store.close();
  });
});

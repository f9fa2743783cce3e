/** What a cluster and its store cost a PostgreSQL server, and the connection settings that they take. */

import pg from 'pg';
import { createSystem } from 'troupe';
import { start } from 'troupe/durable';
import { openEntityStore } from 'troupe/entity';
import { postgres } from 'troupe/postgres';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { hasPostgres, type Postgres, startPostgres } from '../entity/postgres.fixture.ts';
import { textOf, writer } from '../entity/store-conformance.fixture.ts';
import { until } from '../until.ts';
import { SHOP, Stock } from './shop.fixture.ts';

const range = (length: number): number[] => Array.from({ length }, (_, index) => index);
const quiet = { logLevel: 'fatal', handleSigterm: false, askTimeout: 60_000 } as const;

describe.skipIf(!hasPostgres)('connections to PostgreSQL (needs postgres)', { timeout: 120_000 }, () => {
  let server: Postgres;
  let admin: pg.Client;
  beforeAll(async () => {
    server = await startPostgres();
    admin = new pg.Client(server.connectionString).on('error', () => {});
    await admin.connect();
    await admin.query('SET synchronous_commit = local');
  }, 120_000);
  afterAll(() => server[Symbol.asyncDispose]());
  const backends = async (where: string) => (await admin.query(`SELECT FROM pg_stat_activity WHERE ${where}`)).rowCount;
  async function open(options: object) {
    const system = await createSystem(quiet);
    const store = await openEntityStore(system, { postgres: { ...options } });
    onTestFinished(() => store.close().then(() => system.drain().then(() => {})));
    return store;
  }

  it('take one setting with a password function, and worker threads then share a connection', async () => {
    const port = Number(new URL(server.connectionString).port);
    const database = { host: '127.0.0.1', port, user: 'test', database: 'postgres', password: () => 'token', max: 2 };
    const cluster = { ...database, name: 'shared', peerTimeout: 60_000 };
    await using host = await createSystem({ ...quiet, nodes: 2, cluster: postgres({ ...cluster, process: 'host' }) });
    await using hosted = await start(host, { ...SHOP, storage: { postgres: database } });
    const pool = new pg.Pool(database);
    onTestFinished(() => pool.end());
    await using client = await createSystem({
      ...quiet,
      cluster: postgres({ pool, name: 'shared', role: 'client', peerTimeout: 60_000 }),
    });
    await start(client, { ...SHOP, storage: { postgres: { pool } } });
    const take = () => Promise.all(range(50).map((key) => client.entity(Stock, `${key}`).ask.take()));
    expect(await take()).toEqual(range(50).map(() => 1));
    expect((await hosted.entities.status()).get('n2')).not.toMatchObject({ active: 0 });
    expect(await backends("application_name LIKE 'troupe cluster shared/host/%'")).toBe(1);
  });

  it('end a commit that has timed out while it waits for a standby', async () => {
    const store = await open({ connectionString: server.connectionString, table: 'standby', query_timeout: 3_000 });
    const change = await writer(store, 'T', 0);
    const standby = async (name: string) => {
      await admin.query(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`);
      await admin.query('SELECT pg_reload_conf()');
    };
    onTestFinished(() => standby(''));
    await standby('absent');
    await until(() => store.save([change('k', '')]).then(() => false, Boolean));
    await until(async () => (await backends("wait_event = 'SyncRep'")) === 0);
  });

  it("repeat a statement that conflicts in the application's serializable pool", async () => {
    const options = '-c default_transaction_isolation=serializable';
    const pool = new pg.Pool({ connectionString: server.connectionString, options });
    onTestFinished(() => pool.end());
    const store = await open({ pool, table: 'strict', query_timeout: 60_000 });
    await admin.query('BEGIN; UPDATE strict_shards SET epoch = epoch WHERE shard = 0');
    const claiming = store.claim([0]);
    await until(async () => (await admin.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount);
    await admin.query('COMMIT');
    expect(await claiming).toEqual(await store.epochs([0]));
  });

  it('save a row without reading its old versions, also after the table has been rewritten', async () => {
    const store = await open({
      connectionString: server.connectionString,
      table: 'hot',
      max: 1,
      query_timeout: 60_000,
    });
    const change = await writer(store, 'T', 0);
    await store.save([change('a', 'first'), change('b', 'first')]);
    // Now the row of `b` has the address that `a` had.
    await admin.query("DELETE FROM hot WHERE key = '\\x0061'");
    await admin.query('VACUUM FULL hot');
    await store.save([change('a', 'second')]);
    expect((await store.load(['a', 'b'].map((key) => ({ type: 'T', key })))).map(textOf)).toEqual(['second', 'first']);

    await admin.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    for (const count of range(600)) await store.save([change('a', `${count}`.padEnd(400))]);
    await store.close();
    await admin.query('COMMIT');
    const read =
      "SELECT heap_blks_hit::integer AS pages, n_tup_upd::integer AS saves FROM pg_statio_user_tables JOIN pg_stat_user_tables AS s USING (relid) WHERE s.relname = 'hot'";
    await until(async () => (await admin.query(read)).rows[0].saves >= 600);
    expect((await admin.query(read)).rows[0].pages / 600).toBeLessThan(10);
  });
});

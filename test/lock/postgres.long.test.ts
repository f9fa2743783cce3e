/** The conformance suite on PostgreSQL, and the faults that are particular to it. */
import pg from 'pg';
import * as lock from 'troupe/lock';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { hasPgBouncer, hasPostgres, type Postgres, startPgBouncer, startPostgres } from '../entity/postgres.fixture.ts';
import { type Backend, code, conformance, openFor } from './conformance.fixture.ts';
import { clientFaults, expectSuccession, IS_FULL } from './faults.fixture.ts';

describe.skipIf(!hasPostgres)('locks on PostgreSQL (needs postgres)', () => {
  let server: Postgres;
  let pool: pg.Pool;
  const backendWith = (more: Partial<lock.ConnectOptions> = {}): Backend => ({
    isFair: true,
    open: (options) => lock.connect({ backend: 'postgres', servers: server.connectionString, ...more, ...options }),
  });
  beforeAll(async () => {
    server = await startPostgres();
    pool = new pg.Pool({ connectionString: server.connectionString, maxUses: 1 }).on('error', () => {});
  }, 120_000);
  afterAll(async () => {
    await pool.end();
    await server[Symbol.asyncDispose]();
  });

  conformance(backendWith());
  if (IS_FULL) clientFaults(backendWith());

  it.runIf(hasPgBouncer)('shares its locks with handles behind PgBouncer, and from an existing pool', async () => {
    await using pooler = await startPgBouncer(server);
    await using pooled = await backendWith({ servers: pooler.connectionString }).open({ requestTimeout: 60_000 });
    await using copied = await lock.connect({
      backend: 'postgres',
      client: pool,
      ttl: 600_000,
      requestTimeout: 60_000,
    });
    const held = await copied.lock('pooled');
    const waiting = pooled.lock('pooled');
    expect(await pooled.tryLock('pooled')).toBeNull();
    await held.unlock();
    expect((await waiting).token).toBeGreaterThan(held.token);
  });

  it('grants each of many keys once, also if transactions are serializable by default', async () => {
    const backend = backendWith({ clientOptions: { options: '-c default_transaction_isolation=serializable' } });
    const handles = await Promise.all([openFor(backend), openFor(backend)]);
    const keys = Array.from({ length: 300 }, (_, index) => `many-${index}`);
    const held = await Promise.all(keys.flatMap((key) => handles.map((locks) => locks.tryLock(key))));
    expect(held.flatMap((each) => each?.key ?? [])).toEqual(keys);
    expect(new Set(held.flatMap((each) => each?.token ?? [])).size).toBe(keys.length);
  });

  it('names a missing privilege, a missing database and a newer format', async () => {
    await pool.query(`CREATE ROLE visitor LOGIN; CREATE TABLE newer_counter AS SELECT 2 AS format, 0 AS token`);
    await openFor(backendWith());
    const url = server.connectionString;
    const open = (more: Partial<lock.ConnectOptions>) => expect(openFor(backendWith(more))).rejects;
    await open({ servers: url.replace('test@', 'visitor@') }).toMatchObject(code('ACCESS_DENIED'));
    await open({ servers: `${url}_missing` }).toMatchObject(code('BACKEND_MISMATCH'));
    await open({ prefix: 'newer' }).toMatchObject(code('BACKEND_MISMATCH'));
    await open({ prefix: 'a; b' }).toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  });

  it('issues higher tokens after the loss of its tables, even to a new handle', async () => {
    const onWarning = vi.fn();
    const backend = backendWith({ prefix: 'lost', onWarning });
    const former = await (await openFor(backend)).lock('k');
    await pool.query('DROP TABLE lost_claims, lost_counter');
    const next = await (await openFor(backend)).lock('k');
    await expect(former.renew()).rejects.toMatchObject(code('LOST'));
    await expectSuccession(former, next, await openFor(backend));
    await pool.query('DROP TABLE lost_claims, lost_counter');
    await expect(next.renew()).rejects.toMatchObject(code('LOST'));
    expect(onWarning).toHaveBeenCalledWith(expect.stringContaining('has lost data'));
  });

  it('keeps its locks through a crash, even with synchronous_commit=off', async () => {
    const backend = backendWith({ onWarning() {} });
    const [a, b] = await Promise.all([openFor(backend), openFor(backend)]);
    await server.kill();
    await expect(backend.open({ requestTimeout: 300 })).rejects.toMatchObject(code('UNAVAILABLE'));
    await server.restart('synchronous_commit=off', 'wal_writer_delay=10s');
    const held = await a.lock('restart');
    await server.kill();
    await server.restart();
    expect(await b.tryLock('restart')).toBeNull();
    await held.unlock();
    expect((await b.lock('restart')).token).toBeGreaterThan(held.token);
  });
});

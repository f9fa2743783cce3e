import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { hasPgBouncer, hasPostgres, type Postgres, startPgBouncer, startPostgres } from '../entity/postgres.fixture.ts';
import { until } from '../until.ts';
import { errors, gate, startProgram } from './fixtures/postgres.ts';

const PROGRAM = join(import.meta.dirname, 'fixtures/postgres.ts');
const ADD = 'UPDATE counter SET n = n + 1';

describe.skipIf(!hasPostgres)('a PostgreSQL participant (needs postgresql)', { timeout: 120_000 }, () => {
  let server: Postgres;
  let pool: pg.Pool;
  let directory: string;
  const valuesOf = async (query: string) => (await pool.query({ text: query, rowMode: 'array' })).rows.flat();
  const prepared = () => valuesOf('SELECT gid FROM pg_prepared_xacts');
  const allowPrepared = async (count: number): Promise<void> => {
    await pool.query(`ALTER SYSTEM SET max_prepared_transactions = ${count}`);
    await server.kill();
    await server.restart();
    await until(() =>
      pool.query('SELECT 1').then(
        () => true,
        () => false,
      ),
    );
  };
  const settled = async ({ coordinator }: Awaited<ReturnType<typeof startProgram>>): Promise<void> => {
    await until(async () => (await coordinator.pending()).length === 0);
    expect(await prepared()).toEqual([]);
  };
  const closeGate = (): (() => void) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    gate.isOpen = promise;
    return resolve;
  };

  beforeAll(async () => {
    server = await startPostgres();
    const { hostname, port, username } = new URL(server.connectionString);
    const variables = { PGHOST: hostname, PGPORT: port, PGUSER: username, PGDATABASE: 'postgres' };
    for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
    pool = new pg.Pool({ connectionString: server.connectionString }).on('error', () => {});
    await allowPrepared(50);
  }, 120_000);
  afterAll(async () => {
    vi.unstubAllEnvs();
    await pool.end();
    await server[Symbol.asyncDispose]();
  });
  beforeEach(async () => {
    directory = testDirectory();
    await pool.query(`DROP TABLE IF EXISTS counter, names;
      CREATE TABLE counter AS SELECT 0 AS n;
      CREATE TABLE names (name text UNIQUE DEFERRABLE INITIALLY DEFERRED)`);
  });

  it('commits in two participants, and votes no after an error, even one that was caught', async () => {
    await using program = await startProgram(directory);
    const run = (other: string[]) => program.coordinator.run({ database: [ADD], other });
    await run(["INSERT INTO names VALUES ('ann')"]);
    await expect(run(["INSERT INTO names VALUES ('ann')"])).rejects.toThrow(/duplicate key/);
    await expect(run(['SELECT 1 / 0 -- ignored'])).rejects.toThrow(/rolled back/);
    await expect(run(["INSERT INTO names VALUES ('bob')", 'no'])).rejects.toThrow(/returned false/);
    await settled(program);
    expect(await valuesOf('SELECT n, name FROM counter, names')).toEqual([1, 'ann']);
  });

  it('rejects statements that begin or end the transaction, but allows savepoints', async () => {
    await using program = await startProgram(directory);
    const run = (...database: string[]) => program.coordinator.run({ database });
    const scripts = [`${ADD}; COMMIT;`, '/* */ COMMIT AND CHAIN', `ROLLBACK; ${ADD}`, "PREPARE TRANSACTION 'own'"];
    for (const statement of ['begin', ' COMMIT', 'END;', 'ROLLBACK AND CHAIN', 'COMMIT -- ignored', ...scripts])
      await expect(run(ADD, statement, ADD)).rejects.toThrow(/already runs in a transaction/);
    await run('SAVEPOINT s', 'SELECT 1 / 0 -- ignored', "ROLLBACK TO s; SELECT 'COMMIT'");
    await settled(program);
    await run(ADD, 'SAVEPOINT s', ADD, 'ROLLBACK TO s', ADD, 'ROLLBACK WORK TO SAVEPOINT s');
    expect(await valuesOf('SELECT n FROM counter')).toEqual([1]);
  });

  it.skipIf(!hasPgBouncer).each(['honours', 'ignores'])(
    'commits nothing that follows a rollback behind a pooler, if pg %s queryMode (needs pgbouncer)',
    async (verb) => {
      if (verb === 'ignores') {
        Object.defineProperty(pg.Query.prototype, 'queryMode', { configurable: true, set() {} });
        onTestFinished(() => void Reflect.deleteProperty(pg.Query.prototype, 'queryMode'));
      }
      await using pooler = await startPgBouncer(server);
      const port = process.env['PGPORT'];
      vi.stubEnv('PGPORT', new URL(pooler.connectionString).port);
      onTestFinished(() => void vi.stubEnv('PGPORT', port));
      await using program = await startProgram(directory);
      const run = (...database: string[]) => program.coordinator.run({ database });
      for (const start of ['ROLLBACK', 'SELECT 1; abort work', '-- a\nROLLBACK /* b */', 'ROLLBACK AND CHAIN; COMMIT'])
        await expect(run(`${start}; ${ADD}`)).rejects.toThrow(/multiple commands/);
      await run(`SAVEPOINT s; ${ADD}; ROLLBACK TO s; SELECT 'abort'; ${ADD}`, "SELECT '; ROLLBACK;'");
      await settled(program);
      expect(await valuesOf('SELECT n FROM counter')).toEqual([1]);
    },
  );

  it('passes no setting on to later transactions', async () => {
    await using program = await startProgram(directory);
    const run = (...database: string[]) => program.coordinator.run({ database });
    await run('SET search_path = elsewhere', "SELECT set_config('app.tenant', 'ann', false)");
    await run("INSERT INTO names SELECT 'tenant:' || coalesce(current_setting('app.tenant', true), '')");
    expect(await valuesOf('SELECT name FROM names')).toEqual(['tenant:']);
  });

  it.each(['COMMIT', 'ROLLBACK'])('learns that another session has run %s PREPARED', async (verb) => {
    let name: unknown;
    const lossReported = ({ system }: Awaited<ReturnType<typeof startProgram>>) =>
      until(async () => JSON.stringify(await system.health()).includes('rolled it back or lost it'));
    {
      await using program = await startProgram(directory);
      const open = closeGate();
      const wait = new AbortController();
      const running = program.coordinator.run({ database: [ADD], gated: null }, { signal: wait.signal });
      await until(async () => ([name] = await prepared()).length === 1);
      await until(() => pool.query(`${verb} PREPARED '${name}'`).catch(() => false));
      open();
      if (verb === 'COMMIT') return expect(await running).toMatchObject({ pending: [] });
      await lossReported(program);
      wait.abort();
      expect((await running).pending).toContain('database');
    }
    await using program = await startProgram(directory);
    await lossReported(program);
    await pool.query(`BEGIN; ${ADD}; PREPARE TRANSACTION '${name}'`);
    await settled(program);
    expect(await valuesOf('SELECT n FROM counter')).toEqual([1]);
  });

  it('finishes a transaction that has changed its role', async () => {
    await pool.query('CREATE ROLE tenant; CREATE ROLE shop LOGIN IN ROLE tenant; GRANT ALL ON counter TO tenant');
    const user = process.env['PGUSER'];
    vi.stubEnv('PGUSER', 'shop');
    onTestFinished(() => void vi.stubEnv('PGUSER', user));
    await using program = await startProgram(directory);
    for (const statement of ['SET LOCAL ROLE tenant', 'SET ROLE tenant', 'SET LOCAL ROLE tenant'])
      expect(await program.coordinator.run({ database: [statement, ADD] })).toMatchObject({ pending: [] });
    expect([await prepared(), await valuesOf('SELECT n FROM counter')]).toEqual([[], [3]]);
  });

  it('finishes transactions while its pool is full of others that wait for their locks', async () => {
    await using program = await startProgram(directory);
    await Promise.all(Array.from({ length: 12 }, () => program.coordinator.run({ database: [ADD] })));
    expect(await valuesOf('SELECT n FROM counter')).toEqual([12]);
  });

  it("does not roll back another program's transaction with the same number", async () => {
    await using first = await startProgram(join(directory, 'first'));
    await using second = await startProgram(join(directory, 'second'));
    const open = closeGate();
    const running = first.coordinator.run({ database: [ADD], gated: null });
    await until(async () => (await prepared()).length === 1);
    await expect(second.coordinator.run({ database: ['no'] })).rejects.toMatchObject({ data: { id: 1 } });
    await until(async () => (await second.coordinator.pending()).length === 0);
    open();
    expect([await running, await valuesOf('SELECT n FROM counter')]).toEqual([{ id: 1, pending: [] }, [1]]);
  });

  it('rolls back after a kill between the prepare and the vote', { tags: 'full' }, async () => {
    const child = spawn(process.execPath, [PROGRAM, directory, ADD], { stdio: 'inherit' });
    expect([await once(child, 'close'), (await prepared()).length]).toEqual([[null, 'SIGKILL'], 1]);
    await using program = await startProgram(directory);
    await settled(program);
    expect(await valuesOf('SELECT n FROM counter')).toEqual([0]);
  });

  it('leaves no orphan after a kill while PREPARE TRANSACTION is still running', async () => {
    const insert = "INSERT INTO names VALUES ('ann')";
    // The check of the deferred constraint waits for this transaction.
    await pool.query(`BEGIN; ${insert}; PREPARE TRANSACTION 'rival'`);
    const preparing = () =>
      valuesOf("SELECT pid FROM pg_stat_activity WHERE state = 'active' AND query LIKE 'PREPARE TRANSACTION%'");
    const child = spawn(process.execPath, [PROGRAM, directory, insert], { stdio: 'inherit' });
    onTestFinished(() => void child.kill('SIGKILL'));
    await until(async () => (await preparing()).length === 1);
    child.kill('SIGKILL');
    await once(child, 'close');
    await using program = await startProgram(directory);
    await until(async () => (await program.coordinator.pending()).length === 0);
    await pool.query("ROLLBACK PREPARED 'rival'");
    await until(async () => (await preparing()).length === 0);
    expect([await prepared(), await valuesOf('SELECT name FROM names')]).toEqual([[], []]);
  });

  it('commits after the server restarts, and reports a server that cannot prepare', { tags: 'full' }, async () => {
    {
      await using program = await startProgram(directory);
      const open = closeGate();
      const running = program.coordinator.run({ database: [ADD], gated: null }).then(
        () => 1,
        () => 0,
      );
      await until(async () => (await prepared()).length === 1);
      await allowPrepared(50);
      open();
      // The crash can lose the reply to PREPARE TRANSACTION, which then counts as a no vote.
      const committed = await running;
      await settled(program);
      expect(await valuesOf('SELECT n FROM counter')).toEqual([committed]);
    }
    await pool.query('CHECKPOINT');
    await allowPrepared(0);
    await using program = await startProgram(directory);
    await expect(program.coordinator.run({ database: [ADD] })).rejects.toThrow(/max_prepared_transactions/);
    expect(errors.at(-1)).toMatchObject({ code: 'TROUPE_COMMIT_POSTGRES_SETUP' });
    await settled(program);
  });
});

import pg from 'pg';
import { type ProcessWorld, simulatedPostgres } from 'troupe/sim';
import { afterAll, expect, it } from 'vitest';
import { hasPostgres, startPostgres } from '../../entity/postgres.fixture.ts';
import { runScript, SCHEMA, SCRIPTS } from './postgres-scripts.fixture.ts';
import { attempt, passes } from './scenario.fixture.ts';

const ADDRESS = 'postgres://app@db/app';
const db = await simulatedPostgres(SCHEMA);
const real = hasPostgres ? await startPostgres() : undefined;
if (real !== undefined) await runScript([`a: ${SCHEMA}`], real.connectionString);
afterAll(() => real?.[Symbol.asyncDispose]());

async function connect(address = ADDRESS): Promise<pg.Client> {
  const client = new pg.Client(address).on('error', () => {});
  await client.connect();
  return client;
}

it.runIf(hasPostgres).each(Object.entries(SCRIPTS))('answers as a real server does: %s', async (_name, steps) => {
  let simulated: string[] = [];
  await passes({ db }, async () => void (simulated = await runScript(steps, ADDRESS)));
  expect(simulated).toEqual(await runScript(steps, real?.connectionString as string));
});

it('keeps commits across a power loss, and starts each run from the schema and the seed', async () => {
  const results: unknown[] = [];
  const scenario = async (world: ProcessWorld<{ db: unknown }>): Promise<void> => {
    const client = await connect();
    await client.query('CREATE TABLE u AS SELECT gen_random_uuid(), random(), now() FROM generate_series(1, 5000)');
    await client.query('INSERT INTO t VALUES (2); COMMIT; CHECKPOINT; BEGIN; INSERT INTO t VALUES (3)');
    world.kill('db', { powerLoss: true });
    await world.start('db');
    const sql = 'SELECT *, now::date::text AS day, ARRAY(SELECT id FROM t) AS ids FROM u LIMIT 1';
    results.push((await (await connect()).query(sql)).rows[0]);
  };
  for (const seed of [1, 2, 1]) await passes<{ db: unknown }>({ db }, scenario, { seed });
  expect(results[0]).toMatchObject({ day: '2024-01-01', ids: [1, 2] });
  expect(results[1]).not.toEqual(results[0]);
  expect(results[2]).toEqual(results[0]);
});

it('keeps now() while another session runs, and applies the role of a known user', async () => {
  const { evidence } = await passes({ db }, async () => {
    const client = await connect();
    await client.query('BEGIN');
    const { rows } = await client.query('SELECT now()::text');
    const reader = await connect('postgres://reader@db/app');
    expect(await reader.query('DELETE FROM t').catch(({ code }) => code)).toBe('42501');
    expect((await client.query('SELECT now()::text')).rows).toEqual(rows);
  });
  expect(Object.keys(evidence?.caveats ?? {})).toEqual([expect.stringContaining('only partly explored')]);
});

it.each([
  ['concurrent transactions', 'a: BEGIN; DELETE FROM t', 'b: SELECT 1'],
  [
    'a wait for an advisory lock',
    'b: SELECT pg_advisory_lock(1)',
    'a: BEGIN; DELETE FROM t',
    'a: SELECT pg_advisory_lock(1)',
  ],
  ['COPY FROM STDIN', 'a: COPY t FROM STDIN'],
  ['deep recursion', "a: CREATE FUNCTION f() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN f(); END'; SELECT f()"],
  ['pg_sleep', 'a: SELECT pg_sleep(1)'],
  ['a temporary table', 'a: CREATE TEMP TABLE x ()'],
  ['a cursor WITH HOLD', 'a: DECLARE c CURSOR WITH HOLD FOR TABLE t'],
  ['LISTEN in a function', "a: DO 'BEGIN LISTEN x; END'"],
  ['DISCARD ALL', 'a: DISCARD ALL'],
  ['lastval', "a: CREATE SEQUENCE s; SELECT nextval('s')", 'b: SELECT 1', 'a: SELECT lastval()'],
  ['postgis', 'a: CREATE EXTENSION postgis'],
  ['outside its schema', "a: SELECT convert_to('é', 'latin2')"],
  ['prepared transactions', "a: BEGIN; PREPARE TRANSACTION 'x'"],
])('fails the run and names the feature: %s', async (feature, ...steps) => {
  const { violation } = await attempt({ db }, async () => void (await runScript(steps, ADDRESS)));
  expect(violation).toMatchObject({ property: 'TROUPE_SIM_UNSUPPORTED', message: expect.stringContaining(feature) });
});

it("does not count the scenario's queries as evidence that the application works", async () => {
  const { evidence } = await passes({ db }, async () => void (await (await connect()).query('TABLE t')));
  expect(evidence).toMatchObject({ attempts: 0, succeeded: 0 });
});

it.each([
  ['SET LOCAL app.n = 5', "current_setting('app.n')", '5'],
  ['LOCK t IN EXCLUSIVE MODE', 'n', 0],
])('keeps the effect of %s in a function while another session waits', async (statement, column, value) => {
  await passes({ db }, async (world) => {
    const [a, b] = [await connect(), await connect()];
    await a.query(`CREATE FUNCTION f() RETURNS void LANGUAGE plpgsql AS 'BEGIN ${statement}; END'`);
    await a.query('BEGIN; SELECT f()');
    const update = b.query('UPDATE t SET n = 9');
    await world.sleep(100);
    expect((await a.query(`SELECT ${column} AS value FROM t`)).rows).toEqual([{ value }]);
    await Promise.all([a.query('COMMIT'), update]);
  });
});

it('rejects invalid uses', async () => {
  await expect(simulatedPostgres('', { port: 0 })).rejects.toThrow('from 1 to 65535');
  expect((await attempt({ a: db, b: db }, () => {})).violation?.message).toContain('share one database');
});

/** Scripts for two connections, whose results must be the same on `simulatedPostgres` and on a real server. */
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';

export const SCHEMA = `CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0);
  CREATE ROLE reader LOGIN; GRANT SELECT ON t TO reader;`;

/**
 * A step names its connection. After `:`, it is a simple query, and after `=` a prepared statement. After `&`, the script
 * continues when the statement waits for a lock. `END` closes the connection.
 */
export const SCRIPTS: Readonly<Record<string, readonly string[]>> = {
  'lost update': [
    'a: BEGIN',
    'b: BEGIN',
    'a= SELECT n FROM t',
    'b= SELECT n + 0 FROM t',
    'b: UPDATE t SET n = 1',
    'b: COMMIT',
    'a= SELECT n FROM t',
    'a: SELECT now() < statement_timestamp()',
    'a: UPDATE t SET n = 5',
    'a: ROLLBACK',
    'b: TABLE t',
  ],
  'SET in a function': [
    "a: CREATE FUNCTION log_in() RETURNS void LANGUAGE plpgsql AS 'BEGIN PERFORM set_shop(); END'",
    "a: CREATE FUNCTION set_shop() RETURNS void LANGUAGE plpgsql AS 'BEGIN SET app.shop = 7; END'",
    'a= SELECT log_in()',
    "b: SELECT nullif(current_setting('app.shop', true), '')",
    'a: SHOW app.shop',
  ],
  errors: [
    'a= INSERT INTO t VALUES (1)',
    'a= SELEC',
    'a= SELECT 1',
    'b: BEGIN READ ONLY',
    'a: SELECT 2',
    'b= DELETE FROM t',
    'b: SELECT 1',
    'b: COMMIT',
    'a: BEGIN',
    'b: SELECT 3',
    'a: SET TRANSACTION ISOLATION LEVEL SERIALIZABLE',
    'a: SAVEPOINT s',
    'a: SELECT 1 / 0',
    'a: ROLLBACK TO s',
    'a: DELETE FROM t',
    'a: END',
    'b: SELECT count(*) FROM t',
  ],
  settings: [
    "a: SET timezone = 'Asia/Tokyo'; SET app.tenant = 'x'; SET work_mem = '9MB'; SET application_name = 'other'",
    "b= SELECT set_config('app.tenant', 'y', false)",
    'b: SHOW work_mem',
    'a: SHOW work_mem',
    'a: SHOW timezone',
    'b: SHOW app.tenant',
    'a: SHOW app.tenant',
    'a: RESET ALL',
    'a: SHOW application_name',
    "b: BEGIN; SET work_mem = '7MB'",
    'b: ROLLBACK',
    'b: SET ROLE reader',
    'a: UPDATE t SET n = n',
    'b: UPDATE t SET n = n',
    'b: SHOW work_mem',
    'b: SELECT pg_try_advisory_xact_lock(99)',
  ],
  'advisory locks': [
    'a: SELECT pg_advisory_lock(-1), pg_advisory_lock(-1), pg_advisory_lock_shared(1, 2)',
    'b= SELECT pg_try_advisory_lock(-1) AS x, pg_try_advisory_lock_shared(1, 2) AS y, pg_advisory_unlock(-1) AS z',
    "b: SELECT classid, objid, objsubid, mode, pid = pg_backend_pid() FROM pg_locks WHERE locktype = 'advisory' ORDER BY 1, 5",
    'b: BEGIN',
    'b& SELECT pg_advisory_xact_lock(-1)',
    'a: SELECT pg_advisory_unlock(-1)',
    'a: SELECT count(*) FROM pg_locks WHERE NOT granted',
    'a: SELECT pg_advisory_unlock_all()',
    'b: SELECT 1',
    'a: SELECT pg_try_advisory_lock(-1)',
    'b: COMMIT',
    'a: SELECT pg_try_advisory_lock(-1)',
    'b& SELECT pg_advisory_lock(-1)',
    'a: END',
  ],
  'lock timeouts and deadlocks': [
    'a: SELECT pg_advisory_lock(3)',
    'b: SET lock_timeout = 20',
    'b: SELECT pg_advisory_lock(3)',
    "b: RESET ALL; SET deadlock_timeout = '1h'",
    'b: SELECT pg_advisory_lock(4)',
    'b& SELECT pg_advisory_lock(3)',
    'a: SET deadlock_timeout = 10',
    'a: SELECT pg_advisory_lock(4)',
    'a: SELECT pg_cancel_backend(pid) FROM pg_locks WHERE NOT granted',
  ],
  'ended sessions': [
    'a: BEGIN; SELECT pg_advisory_lock(5); SET LOCAL idle_in_transaction_session_timeout = 20; DELETE FROM t',
    'b: SELECT pg_advisory_lock(5)',
    'b: SELECT count(*) FROM t',
    'b: SELECT pg_terminate_backend(pg_backend_pid())',
  ],
  notifications: [
    'a: LISTEN "One"; LISTEN Two',
    'b= LISTEN two',
    'b: UNLISTEN *',
    'b: BEGIN; LISTEN "One"',
    'b: ROLLBACK',
    "b= SELECT pg_notify('One', 'x')",
    "b: BEGIN; NOTIFY two, 'undone'; ROLLBACK",
    "a: NOTIFY two, 'y'",
    'a: SELECT pg_listening_channels() ORDER BY 1',
    'b: SELECT 1',
  ],
};

/** Returns the result of each step, and then the notifications. */
export async function runScript(steps: readonly string[], connectionString: string): Promise<string[]> {
  const notifications: string[] = [];
  const open = async (name: string) => {
    const client = new pg.Client({ connectionString, application_name: name }).on('error', () => {});
    await client
      .on('notification', ({ channel, payload }) => notifications.push(`${name} ${channel} ${payload}`))
      .connect();
    return { client, prepared: [] as string[], last: Promise.resolve('') };
  };
  const [a, b] = [await open('a'), await open('b')];
  const results: Promise<string>[] = [];
  for (const step of steps) {
    const [own, other] = step.startsWith('a') ? [a, b] : [b, a];
    const [form, text] = [step[1], step.slice(3)];
    await own.last;
    if (text === 'END') {
      await own.client.end();
      continue;
    }
    // Both connections use the same names.
    const name = form === ':' ? '' : `s${own.prepared.indexOf(text) + 1 || own.prepared.push(text)}`;
    own.last = own.client.query({ text, name }).then(
      (result) =>
        `${step} → ${JSON.stringify([result].flat().map(({ command, rowCount, rows }) => [command, rowCount, rows]))}`,
      ({ code, message }) => `${step} → ${code ?? message}`,
    );
    results.push(own.last);
    if (form !== '&') await own.last;
    else while ((await other.client.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount === 0) await sleep(5);
  }
  const lines = await Promise.all(results);
  await Promise.all([a.client.end(), b.client.end()]);
  return [...lines, ...notifications];
}

import { inspect } from 'node:util';
import { hasPgBouncer, hasPostgres, type Postgres, startPgBouncer, startPostgres } from '@troupe/test/postgres';
import pg from 'pg';
import { createSystem } from 'troupe';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { postgresBroker } from './connection.ts';
import { disconnect, handshake } from './handshake.ts';
import { clusterStatus, postgres } from './postgres.ts';
import { Sealer } from './sealer.ts';

const LONG = 60_000;
const eventually = (check: () => unknown) => vi.waitFor(check, { timeout: LONG, interval: 50 });
const join = (connectionString: string) =>
  createSystem({ cluster: postgres({ connectionString, name: 'shop' }), logLevel: 'fatal', handleSigterm: false });

it.each([
  'postgres://user:hunter2@127.0.0.1/shop',
  { connectionString: 'postgres://user:hunter2@127.0.0.1/shop' },
  { name: 'shop', password: ['hunter2'] },
  { name: 'shop', pool: { password: 'hunter2' } },
  { name: 'shop', port: 0 },
])('rejects the options %j without showing credentials', async (options) => {
  const error = await (async () => postgres(options as never))().catch((thrown) => thrown);
  expect([error.code, inspect(error, { depth: 9 }).includes('hunter2')]).toEqual(['TROUPE_OPTION_INVALID', false]);
});

describe.skipIf(!hasPostgres)('a cluster on PostgreSQL (needs PostgreSQL)', () => {
  let server: Postgres;
  let admin: pg.Client;
  beforeAll(async () => {
    server = await startPostgres();
    admin = new pg.Client(server.connectionString);
    await admin.connect();
  });
  afterAll(async () => {
    await admin.end();
    await server[Symbol.asyncDispose]();
  });

  /** Creates a role with a schema of its own, and returns its connection string. */
  async function newRole(role: string): Promise<string> {
    await admin.query(`CREATE ROLE ${role} LOGIN; CREATE SCHEMA AUTHORIZATION ${role}`);
    return server.connectionString.replace('test@', `${role}:hunter2@`);
  }

  async function subscribe(connectionString: string, pingInterval = LONG) {
    const timing = { connectTimeout: LONG, handshakeTimeout: LONG, pingInterval, reconnectDelay: 20 };
    const connection = await postgresBroker({ client: { connectionString } }).connect({ label: 'test', ...timing });
    onTestFinished(() => connection.close());
    const [received, errors]: [string[], string[]] = [[], []];
    connection.subscribe('news', (data) => received.push(Buffer.from(data).toString()));
    connection.onStatus((status) => status.type === 'error' && errors.push(status.reason));
    await connection.flush(LONG);
    return { connection, received, errors };
  }

  it('names its processes, and shows them in the status', async () => {
    const options = { connectionString: await newRole('names'), name: 'shop' };
    await expect(clusterStatus(options)).rejects.toThrow(/No cluster has used the database/);
    await using a = await join(options.connectionString);
    await using b = await join(options.connectionString);
    const { processes } = await clusterStatus(options);
    expect(processes.map(({ process }) => process)).toEqual([a.cluster.process, b.cluster.process].sort());
    const twin = createSystem({ cluster: postgres({ ...options, process: a.cluster.process }) });
    await expect(twin).rejects.toMatchObject({ code: 'TROUPE_CLUSTER_NAME_TAKEN' });
  });

  it('keeps its key from other roles despite default privileges, and names the tables to grant', async () => {
    const [owner, other] = [await newRole('keeper'), await newRole('reporter')];
    await admin.query(`ALTER DEFAULT PRIVILEGES FOR ROLE keeper GRANT ALL ON TABLES TO reporter, PUBLIC;
      GRANT USAGE ON SCHEMA keeper TO reporter; ALTER ROLE reporter SET search_path = keeper`);
    await using _first = await join(owner);
    const error = await join(other).catch((thrown) => thrown);
    expect(error).toMatchObject({
      code: 'TROUPE_CLUSTER_AUTH',
      message: expect.stringContaining('troupe_cluster_key'),
    });
    expect(inspect(error, { depth: 9 })).not.toContain('hunter2');
    await admin.query('GRANT SELECT ON keeper.troupe_cluster_key TO reporter');
    await using second = await join(other);
    expect(second.cluster.view.members).toHaveLength(2);
  });

  it('delivers equal messages, and reports a notification that is not sealed', async () => {
    const url = await newRole('sealed');
    const [a, b] = [await subscribe(url), await subscribe(url)];
    const { rows } = await admin.query('SELECT key FROM sealed.troupe_cluster_key');
    await admin.query(`NOTIFY ${new Sealer(rows[0].key).channelOf('news')}, 'plain'`);
    for (const text of ['same', 'same']) a.connection.publish('news', Buffer.from(text));
    await eventually(() =>
      expect([b.received, b.errors]).toEqual([['same', 'same'], [expect.stringContaining('not sealed')]]),
    );
  });

  it('moves to a new key after the table of the old one is dropped', async () => {
    const url = await newRole('rotated');
    const old = await subscribe(url, 100);
    await admin.query('DROP TABLE rotated.troupe_cluster_key');
    const { connection } = await subscribe(url);
    await eventually(() => {
      connection.publish('news', Buffer.from('hello'));
      expect(old.received).toContain('hello');
    });
  });

  it('rejects a read-only server, and tables of a later release', async () => {
    const url = await newRole('later');
    await subscribe(url);
    await expect(join(`${url}?options=--default_transaction_read_only%3Don`)).rejects.toThrow(/Connect to the primary/);
    await admin.query('UPDATE later.troupe_cluster_key SET format = 2');
    await expect(join(url)).rejects.toMatchObject({ code: 'TROUPE_CLUSTER_VERSION' });
  });

  it('disconnects a paused listener, so that the notification queue empties', async () => {
    const connectionString = await newRole('paused');
    const { client, key } = await handshake(
      { client: { connectionString } },
      'paused',
      LONG,
      new AbortController().signal,
    );
    onTestFinished(() => disconnect(client));
    await client.query(`SET tcp_user_timeout = 0; LISTEN ${new Sealer(key).channelOf('bulk')}`);
    client.connection.stream.pause();
    const usage = async () => (await admin.query('SELECT pg_notification_queue_usage() AS usage')).rows[0].usage;
    const { connection } = await subscribe(connectionString);
    const stalled = `SELECT FROM pg_stat_activity WHERE application_name LIKE '% paused' AND wait_event = 'ClientWrite'`;
    while ((await admin.query(stalled)).rowCount === 0 || (await usage()) < 0.0005) {
      connection.publish('bulk', new Uint8Array(2 ** 20));
      await connection.flush(LONG);
    }
    await subscribe(connectionString, 30);
    await eventually(async () => expect(await usage()).toBeLessThan(0.0001));
  });

  it.skipIf(!hasPgBouncer)(
    'rejects PgBouncer in transaction mode, and works in session mode (needs PgBouncer)',
    async () => {
      await using transactions = await startPgBouncer(server);
      await expect(join(transactions.connectionString)).rejects.toMatchObject({
        code: 'TROUPE_OPTION_INVALID',
        message: expect.stringMatching(/transaction mode.*connectionString/),
      });
      await using sessions = await startPgBouncer(server, 'session');
      const [a, b] = [await subscribe(sessions.connectionString), await subscribe(sessions.connectionString)];
      a.connection.publish('news', Buffer.from('hello'));
      await eventually(() => expect(b.received).toEqual(['hello']));
    },
  );
});

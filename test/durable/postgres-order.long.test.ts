/** The ids and the order of jobs on PostgreSQL. The server rounds every float that it prints to one digit. */

import pg from 'pg';
import { type ClusterRole, createSystem } from 'troupe';
import { start } from 'troupe/durable';
import { defineEntity } from 'troupe/entity';
import { postgres } from 'troupe/postgres';
import { defineQueue, enqueue, type Queues } from 'troupe/queue';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hasPostgres, type Postgres, startPostgres } from '../entity/postgres.fixture.ts';
import { until } from '../until.ts';

const ROUNDING = 'extra_float_digits=-15';
const Jobs = defineQueue<string>(import.meta, 'Jobs');
const Sender = defineEntity(import.meta, 'Sender', {
  init: () => ({}),
  on: {
    send(_state, { texts, size = 0 }: { texts: string[]; size?: number }, ctx): void {
      for (const text of texts) enqueue(ctx, Jobs, text.padEnd(size), { orderingKey: 'k' });
    },
    sendLater: (_state, text: string, ctx): void => ctx.remind('send', 3_000, { payload: { texts: [text] } }),
  },
});
const numbers = (length: number): string[] => Array.from({ length }, (_, index) => `${index}`);

describe.skipIf(!hasPostgres)('jobs on PostgreSQL (needs postgres)', { timeout: 120_000 }, () => {
  let server: Postgres;
  let pool: pg.Pool;
  beforeAll(async () => {
    server = await startPostgres();
    await server.stop();
    await server.restart(ROUNDING);
    pool = new pg.Pool({ connectionString: server.connectionString, maxUses: 1 }).on('error', () => {});
  }, 120_000);
  afterAll(async () => {
    void pool.end();
    await server[Symbol.asyncDispose]();
  });

  async function join(name: string, definitions: object, role: ClusterRole = 'host') {
    const { connectionString } = server;
    const cluster = postgres({ connectionString, name, role, peerTimeout: 60_000 });
    const quiet = { logLevel: 'fatal', handleSigterm: false, askTimeout: 60_000 } as const;
    const system = await createSystem({ ...quiet, cluster });
    const storage = { postgres: { connectionString, table: name, query_timeout: 60_000 } };
    const { queues } = await start(system, { ...definitions, storage });
    return { queues, sender: system.entity(Sender, 'ann'), [Symbol.asyncDispose]: () => system.drain() };
  }
  async function consumed(queues: Queues, count: number): Promise<string[]> {
    const seen: string[] = [];
    await using _ = queues.consume(Jobs, ({ payload }) => void seen.push(payload.trim()));
    await until(async () => seen.length >= count && (await queues.stats(Jobs)).depth === 0);
    return seen;
  }
  async function workOff(name: string, count: number): Promise<string[]> {
    await using worker = await join(name, { queues: [Jobs] });
    return await consumed(worker.queues, count);
  }

  it('reads ids, positions and times exactly', async () => {
    await using host = await join('exact', { entities: [Sender], queues: [Jobs] });
    await host.sender.ask.sendLater('reminded');
    for (const text of numbers(25)) {
      const { id } = await host.queues.enqueue(Jobs, text, { delay: 3_600_000 });
      expect([(await host.queues.get(Jobs, id))?.payload, await host.queues.cancel(Jobs, id)]).toEqual([
        text,
        'delayed',
      ]);
    }
    expect(await consumed(host.queues, 1)).toEqual(['reminded']);
  });

  it('counts all jobs of a large handler without a host, and keeps later jobs behind them', async () => {
    await using host = await join('large', { entities: [Sender] });
    await using web = await join('large', { queues: [Jobs] }, 'client');
    const texts = numbers(50);
    await Promise.all([host.sender.ask.send({ texts, size: 250_000 }), host.sender.ask.send({ texts: ['small'] })]);
    expect((await web.queues.stats(Jobs)).depth).toBe(51);
    await web.queues.enqueue(Jobs, 'last', { orderingKey: 'k' });
    expect(await workOff('large', 52)).toEqual([...texts, 'small', 'last']);
  });

  it.each(['restarted', 'running'])('keeps their order when a %s host meets a new sequence', async (name) => {
    await using stack = new AsyncDisposableStack();
    let host = stack.use(await join(name, { entities: [Sender] }));
    await host.sender.ask.send({ texts: numbers(3) });
    if (name === 'restarted') await host[Symbol.asyncDispose]();
    // Logical replication copies the rows, but not the values of sequences.
    await pool.query(`ALTER TABLE ${name}_staged ALTER position RESTART`);
    if (name === 'restarted') host = stack.use(await join(name, { entities: [Sender] }));
    else await server.stop().then(() => server.restart(ROUNDING));
    await until(() =>
      host.sender.ask.send({ texts: ['3'] }, { requestId: 'last' }).then(
        () => true,
        () => false,
      ),
    );
    expect(await workOff(name, 4)).toEqual(numbers(4));
  });

  it('runs the jobs of concurrent transactions in the order of a row lock that each takes first', async () => {
    await pool.query('CREATE TABLE products AS SELECT 1 AS id, 0 AS version');
    await using web = await join('locked', { queues: [Jobs] }, 'client');
    async function change(index: number): Promise<void> {
      const transaction = await pool.connect();
      await transaction.query('BEGIN');
      await transaction.query('SELECT pg_sleep($1)', [(index % 3) / 50]);
      const { rows } = await transaction.query('UPDATE products SET version = version + 1 WHERE id = 1 RETURNING *');
      await web.queues.enqueue(Jobs, `${rows[0].version - 1}`, { orderingKey: 'product-1', transaction });
      await transaction.query('SELECT pg_sleep($1)', [(index % 2) / 50]);
      await transaction.query('COMMIT').finally(() => transaction.release());
    }
    await Promise.all(numbers(20).map((_, index) => change(index)));
    expect(await workOff('locked', 20)).toEqual(numbers(20));
  });
});

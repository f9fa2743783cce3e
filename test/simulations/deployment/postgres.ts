/** Runs the application on a simulated PostgreSQL server, with the store, the staging table and the broker that ship. */

import { currentProcess } from '@troupe/actors/host';
import { postgres } from '@troupe/postgres';
import { type SimulatedProcess, simulatedPostgres } from '@troupe/sim';
import pg from 'pg';
import { type Backend, main, type World } from './application.ts';
import { attempt } from './calls.ts';
import { acknowledge, burst, newWork, OPERATIONS } from './clients.ts';
import type { Run, Variation } from './run.ts';
import { type DeploymentSimulation, deploymentOf, scenario } from './scenario.ts';

const SERVER = 'db';
const CONNECTION = { host: SERVER, user: 'app', database: 'app' };
const CONDITIONS = ['a job commits with a transaction', 'a failover undoes a commit'] as const;
const [COMMITTED, UNDONE] = CONDITIONS;

/**
 * A failover loses only a commit that no client knows of, because the properties rest on the others. An entity's save can
 * also delete staged rows, but it does so with a join, which this does not match.
 */
const CLEAN_UP = /DELETE FROM \S+_staged WHERE/;
const FAILOVERS_MAX = 2;
/** The last answer of the old server can arrive after the processes have found the new one. */
const LATE_ANSWER_MAX = 4_000;

const worlds = new WeakMap<Run, World>();

/** Returns a client class whose statements take the process's link to the store, as through a pooler. */
function clientOf(process: SimulatedProcess<Run>): typeof pg.Client {
  const { observed: run, random, sleep } = process;
  const world = worlds.get(run) as World;
  return class extends pg.Client {
    override query(statement: unknown): never {
      return run.store.send(process, () => this.execute(statement as pg.QueryConfig)) as never;
    }

    async execute(statement: pg.QueryConfig): Promise<pg.QueryResult> {
      if (run.isPlanned || run.failovers >= FAILOVERS_MAX || !CLEAN_UP.test(statement.text))
        return await super.query(statement);
      await super.query('BEGIN');
      const result = await super.query(statement);
      const { rows } = await super.query('SELECT pg_current_xact_id_if_assigned() AS id');
      // A replica lags while the server is busy.
      if (rows[0].id === null || [result].flat().at(-1)?.rows.length === 0)
        return await super.query('COMMIT').then(() => result);
      run.failovers++;
      world.kill(SERVER);
      void world.start(SERVER);
      run.reached.add(UNDONE);
      await sleep(Math.floor(random() * LATE_ANSWER_MAX));
      return result;
    }
  };
}

const BACKEND: Backend = {
  cluster(member) {
    // Without the simulator's model of a broker, the process uses the one that ships.
    Reflect.deleteProperty(currentProcess()?.host as object, 'broker');
    return postgres({ ...member, ...CONNECTION });
  },
  storage: (process) => ({ postgres: { ...CONNECTION, Client: clientOf(process) } }),
};

/** Stages jobs as a process of release 0.3 does, so that they pass through the relay. */
const throughRelay = (client: pg.Client) => ({
  query: (text: string, values: unknown[]) =>
    client.query(
      text,
      values.map((value) => (typeof value === 'string' ? value.replace(/ direct$/, '') : value)),
    ),
});

/** Enqueues jobs in consecutive transactions of the application. They are not idempotent, so they are not repeated. */
async function enqueueInTransactions(world: World, client: string): Promise<void> {
  const { work, variation, reached } = world.observed;
  const options = variation.ordersTransactions === true ? { orderingKey: client } : {};
  const transactions = burst(world, () => ({
    ids: burst(world, () => newWork(world, 'transactional job')),
    end: world.pick('end of the transaction', ['COMMIT', 'COMMIT', 'COMMIT', 'ROLLBACK']),
  }));
  for (const { ids, end } of transactions)
    for (const id of end === 'ROLLBACK' ? ids : []) (work[id] as Run['work'][number]).outcome = 'rolled back';
  await attempt(world, `transactions ${JSON.stringify(transactions)}`, async ({ app, Jobs }) => {
    const transaction = new pg.Client(CONNECTION).on('error', () => {});
    const staging = variation.ordersTransactions === true ? transaction : throughRelay(transaction);
    try {
      await transaction.connect();
      for (const { ids, end } of transactions) {
        await transaction.query('BEGIN');
        for (const id of ids) await app.queues.enqueue(Jobs, id, { ...options, transaction: staging });
        await transaction.query(end);
        if (end === 'ROLLBACK') continue;
        for (const id of ids) acknowledge(world, id, options.orderingKey);
        reached.add(COMMITTED);
      }
    } catch (error) {
      if (world.observed.isPlanned || !/connect|ECONN|EPIPE|ETIMEDOUT/i.test(String(error))) throw error;
    } finally {
      transaction.end().catch(() => {});
    }
  });
}

export async function onPostgres(name: string, variation: Variation): Promise<DeploymentSimulation> {
  const simulation = deploymentOf(name, variation, variation.isPlanned === true ? [COMMITTED] : CONDITIONS);
  const host = (process: SimulatedProcess<Run>) => main(process, BACKEND);
  return {
    ...simulation,
    // The processes need time to start between two faults.
    faults: { processes: { gapMax: 8_000, lengthMax: 2_000 }, connections: { stallMax: 500 } },
    nodeApis: 'simulate',
    processes: { a: host, b: host, [SERVER]: (await simulatedPostgres()) as never },
    shape: ({ hosts }) => [...hosts.keys(), SERVER],
    run(world) {
      worlds.set(world.observed, world);
      return scenario(
        world,
        OPERATIONS.flatMap((each) => [each, enqueueInTransactions]),
      );
    },
  };
}

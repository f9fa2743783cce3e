/** Runs the models of entities, queues and workflows on a simulated PostgreSQL server. */
import { simulatedPostgres } from '@troupe/sim';
import pg from 'pg';
import type { ModelSimulation } from '../simulation.ts';
import type { Database } from './durable-model.ts';

const connection = { host: 'db', user: 'app', database: 'app' };

const DATABASE: Database = {
  connection,
  async transact(work) {
    const client = new pg.Client(connection);
    await client.connect();
    await client.query('BEGIN');
    await work(client);
    await client.query('COMMIT');
    await client.end();
  },
};

export async function onPostgres(simulationOn: (database: Database) => ModelSimulation): Promise<ModelSimulation> {
  const simulation = simulationOn(DATABASE);
  const processes = { [connection.host]: (await simulatedPostgres()) as never, ...simulation.processes };
  const run: ModelSimulation['run'] = async (world) => {
    const { processes: first } = world.observed.model;
    // A process that starts before the server would fail.
    for (const process of Object.keys(simulation.processes)) world.kill(process, { powerLoss: true });
    await world.whenUp(connection.host);
    for (const process of first) void world.start(process);
    await simulation.run(world);
  };
  return { ...simulation, nodeApis: 'simulate', processes, run };
}

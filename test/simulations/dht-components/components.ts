/**
 * Runs random operations on the stateful components of the DHT service, and compares each with a reference model. A whole
 * store hides most of their mistakes: a read that misses shared memory is sent as a message, and requests are retried.
 */
import { defineProcessSimulation } from '@troupe/sim';
import { crdts, crdtWriters } from './crdts.ts';
import { lastReplicas } from './last-replicas.ts';
import { publisher, readTable } from './read-tables.ts';
import { quorumReader, tableRegistry } from './readers.ts';
import { rebalancer } from './rebalancer.ts';
import { recordLog } from './records.ts';
import { Trial } from './trial.ts';

const MODELS: readonly ((trial: Trial) => void | Promise<void>)[] = [
  readTable,
  publisher,
  quorumReader,
  tableRegistry,
  recordLog,
  crdts,
  crdtWriters,
  rebalancer,
  lastReplicas,
];

export default defineProcessSimulation<Record<string, unknown>, Trial>({
  name: 'dht:components',
  observed: () => new Trial(),
  processes: { a() {} },
  faults: false,
  safetyTicks: 600_000,
  async run(world) {
    world.observed.world = world;
    for (const model of MODELS) {
      await model(world.observed);
      world.completed();
    }
  },
  always: { 'every result is the one that the model predicts': ({ observed }) => observed.mismatch ?? true },
});

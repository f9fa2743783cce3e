/**
 * Runs each stateful component of sharding and routing alone, against simulated peers, nodes and stores. A reference model
 * predicts its decisions. In a whole system, retries hide most mistakes of these components.
 */
import type { System } from '@troupe/actors';
import { defineProcessSimulation, type ProcessSimulation } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { Bench, type Observed } from './bench.ts';
import { shareStore } from './contention.ts';
import { changeNodes } from './nodes.ts';
import { followPeers } from './peers.ts';
import { placeShards, publishNeeds } from './placement.ts';
import { wakeEntities } from './reminders.ts';
import { routeCalls } from './routing.ts';
import { proveStore } from './store-proof.ts';
import { watchStore } from './store-watch.ts';

const MODELS = [
  placeShards,
  publishNeeds,
  watchStore,
  proveStore,
  shareStore,
  wakeEntities,
  changeNodes,
  followPeers,
  routeCalls,
];

const simulation: ProcessSimulation<{ a: System }, Observed> = defineProcessSimulation<{ a: System }, Observed>({
  name: 'entity:sharding',
  nodeApis: 'reject',
  variesThresholds: true,
  faults: false,
  observed: () => ({ mismatch: undefined }),
  processes: { a: () => createSystem({ defaults: '0.4', nodes: 'inline' }) },
  async run(world) {
    await world.whenUp('a');
    for (const model of MODELS)
      await world.call('a', (system) => model(new Bench(world, system)), { label: model.name });
  },
  always: { 'every result is the one that the model predicts': ({ observed }) => observed.mismatch ?? true },
});

/** The simulation that `troupe sim entity:sharding` runs. */
export default simulation;

/** Checks adding and removing nodes under load over many seeds. */
import type { System } from '@troupe/actors';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, test } from 'vitest';
import { type ActorSimulation, defineActorSimulation } from '../actor-simulation.ts';
import { journal, Sink, Source } from './delivery.fixture.ts';
import { manySeeds, spawnOn } from './many-seeds.fixture.ts';

const SEEDS = 20;
/** Three removals, in each of which three barriers pass between the leaving node and each of three others. */
const BARRIERS_MAX = 27;
const ACCOUNTED = 'every message was handled, or is a dead letter';

interface Observed {
  system: System | undefined;
  isDone: boolean;
}

const total = ({ system }: Observed, counter: 'deadLetters' | 'deadLostWithNode') =>
  [...(system?.counters().values() ?? [])].reduce((sum, counters) => sum + counters[counter], 0);

const accountedFor =
  (extraMax: number) =>
  ({ observed }: { readonly observed: Observed }) => {
    const dead = total(observed, 'deadLetters');
    const extra = journal.taken + dead - journal.sent;
    return (extra >= 0 && extra <= extraMax) || `${journal.sent} sent, ${journal.taken} handled, ${dead} dead letters`;
  };

/** A stop rejects if a node of its actors exits meanwhile. */
function unlessCrashed(error: { readonly code?: string; readonly data?: { readonly node?: string } }): void {
  if (error.code !== 'TROUPE_MESSAGES_DISCARDED' || error.data?.node === undefined) throw error;
}

/** Each round adds a node with a sink and a source, and removes a node while all sources keep sending. */
const scaling = defineActorSimulation<Observed>({
  name: 'scaling',
  nodes: [1, 2],
  options: { restarts: 100, laneBytes: 1_024 },
  safetyTicks: 8_000,
  observed: () => ({ system: undefined, isDone: false }),
  run: async (system, world) => {
    journal.reset();
    world.observed.system = system;
    const workers = [...world.nodes];
    const sinks = [];
    const sources = [];
    for (const node of ['main', ...workers]) sinks.push(await spawnOn(system, node, Sink, undefined));
    let removed: string | undefined;
    for (let round = 0; round < 3; round++) {
      const added = removed !== undefined && world.choose('same name', 2) === 1 ? removed : `added-${round}`;
      await system.addNode(added);
      workers.push(added);
      sinks.push(await spawnOn(system, added, Sink, undefined));
      for (const node of ['main', added]) sources.push(await spawnOn(system, node, Source, sinks));
      await world.sleep(world.choose('load', 60));
      [removed] = workers.splice(world.choose('node to remove', workers.length), 1);
      await system.removeNode(removed as string).catch(unlessCrashed);
      if (system.nodes.includes(removed as string)) throw new Error(`${removed} is still listed.`);
    }
    for (const source of sources) await system.stop(source).catch(unlessCrashed);
    for (const node of workers) await system.whenUp(node);
    await world.sleep(600);
    world.observed.isDone = true;
  },
  always: { 'in order, and at most once, between two actors': () => journal.wrong ?? true },
  sometimes: { 'a dead letter': ({ observed }) => observed.isDone && total(observed, 'deadLetters') > 0 },
  finally: {
    'the program completes': ({ observed }) => observed.isDone,
    // The barrier frames of a removal are counted as lost messages if a node crashes before they are read.
    [ACCOUNTED]: accountedFor(BARRIERS_MAX),
  },
});

const withoutCrashes: ActorSimulation<Observed> = {
  ...scaling,
  faults: { processes: { crashes: () => 0 } },
  finally: {
    ...scaling.finally,
    [ACCOUNTED]: accountedFor(0),
    'no message is lost with a node': ({ observed }) => total(observed, 'deadLostWithNode') === 0,
  },
};

describe('nodes that are added and removed under load', () => {
  test('lose no message: each is handled or becomes a dead letter with its content', async () => {
    const { violation, reached } = await manySeeds(withoutCrashes, repetitions(SEEDS));
    expect(violation).toBeUndefined();
    for (const name of ['a dead letter', 'pause', 'slow']) expect(reached.get(name), name).toBeGreaterThan(0);
  });

  test('account for every message when nodes also crash', async () => {
    const { violation, reached } = await manySeeds(scaling, repetitions(SEEDS));
    expect(violation).toBeUndefined();
    expect(reached.get('crash')).toBeGreaterThan(0);
  });
});

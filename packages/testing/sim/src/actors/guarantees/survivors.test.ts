/**
 * Checks that every permanent child that was not stopped is eventually running, whatever happens to siblings and nodes.
 */

import { repetitions } from '@troupe/test/repetitions';
import { expect, test } from 'vitest';
import { type ActorSimulation, type ActorWorld, defineActorSimulation } from '../actor-simulation.ts';
import { manySeeds } from './many-seeds.fixture.ts';
import { Child, failingStarts, PARENTS } from './survivors.fixture.ts';

const SEEDS = 150;
/** Longer than any pending restart. */
const CALM = 10_000;

interface Observed {
  /** The ids of the children that must be running. */
  expected: string[];
  /** The children's addresses, according to their supervisor. */
  children: readonly string[];
}

const simulation: ActorSimulation<Observed> = defineActorSimulation({
  name: 'survivors',
  nodes: 2,
  faults: { processes: { crashes: () => 0 } },
  options: { restarts: 1_000 },
  observed: (): Observed => ({ expected: [], children: [] }),
  run: async (system, world: ActorWorld<Observed>) => {
    failingStarts.clear();
    const definition = PARENTS[world.choose('strategy', PARENTS.length)] as (typeof PARENTS)[number];
    const parent = await system.spawn(definition, undefined, { node: 'main' });
    const up = new Map<string, NonNullable<Awaited<ReturnType<typeof parent.ask.start>>>>();
    const start = async (id: string) => {
      const node = ['main', ...world.nodes][world.choose('place', 3)] as string;
      const backoff = { min: 10 * world.choose('backoff', 3), max: 100 };
      const child = await parent.ask.start({ id, node, restart: 'permanent', backoff }, { timeout: CALM });
      if (child !== undefined) up.set(id, child);
    };
    for (const id of 'abcd') await start(id);
    const starts: Promise<void>[] = [];
    for (let step = 0; step < 20; step++) {
      const [id, child] = [...up][world.choose('child', Math.max(1, up.size))] ?? [];
      const act = world.choose('act', 6);
      if (act === 5) starts.push(start(`e${step}`));
      else if (act === 4) world.crash(world.nodes[world.choose('node', 2)] as string);
      else if (id === undefined || child === undefined) continue;
      else if (act === 3) failingStarts.set(id, 1);
      else if (act === 2) {
        up.delete(id);
        system.stop(child).catch((error) => {
          if (error.code !== 'TROUPE_MESSAGES_DISCARDED') throw error;
        });
      } else child.tell.fail();
      await world.sleep(world.choose('pause', 12));
    }
    await Promise.all(starts);
    await world.sleep(CALM);
    world.observed.expected = [...up.keys()].sort();
    world.observed.children = await parent.ask.children();
  },
  finally: {
    'who was not stopped is up, and nobody else': ({ actors, observed }) =>
      `${actors(Child)
        .map(({ state }) => state.id)
        .sort()}` === `${observed.expected}`,
    'a supervisor knows its children': ({ actors, observed }) => actors(Child).length === observed.children.length,
  },
  livenessTicks: 10 * CALM,
});

test('every permanent child that was not stopped is running at the end', async () => {
  const { violation } = await manySeeds(simulation, repetitions(SEEDS));
  expect(violation).toBeUndefined();
});

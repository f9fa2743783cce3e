/** Checks that a stream closes on both sides whenever its reader is cancelled. */

import { repetitions } from '@troupe/test/repetitions';
import { expect, test } from 'vitest';
import { defineActorSimulation } from '../actor-simulation.ts';
import { manySeeds } from './many-seeds.fixture.ts';
import { Source, Summer } from './streams.fixture.ts';

const SEEDS = 20;

const cancelling = defineActorSimulation({
  name: 'cancelled-readers',
  nodes: 2,
  options: {},
  faults: { processes: { crashes: () => 0 } },
  observed: () => ({ summed: 0, cancelled: 0, open: [] as readonly string[] }),
  run: async (system, world) => {
    const source = await system.spawn(Source, undefined, { node: 'n1' });
    const summer = await system.spawn(Summer, source, { node: 'n2' });
    for (let n = 0; n < 20; n++) {
      const controller = new AbortController();
      world.after(1 + world.choose('patience', 40), () => controller.abort());
      await summer.ask.sum(5, { signal: controller.signal }).then(
        () => world.observed.summed++,
        () => world.observed.cancelled++,
      );
    }
    await world.sleep(300);
    world.observed.open = (await system.snapshot()).suspended.map(({ why }) => why);
  },
  finally: { 'no stream is left open': ({ observed }) => observed.open.length === 0 || observed.open.join() },
  sometimes: {
    'read to the end': ({ observed }) => observed.summed > 0,
    cancelled: ({ observed }) => observed.cancelled > 0,
  },
});

test('a stream closes whenever its reader is cancelled, even while it is being opened', async () => {
  const { violation, reached } = await manySeeds(cancelling, repetitions(SEEDS));
  expect(violation).toBeUndefined();
  for (const name of ['read to the end', 'cancelled']) expect(reached.get(name), name).toBeGreaterThan(0);
});

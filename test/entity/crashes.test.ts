/** Tests a handler that ends its thread on every call, in the simulator. */

import { defineEntity, startEntities } from 'troupe/entity';
import { defineActorSimulation, RandomChooser, runActors } from 'troupe/sim';
import { expect, it } from 'vitest';

const Place = defineEntity(import.meta, 'Place', {
  init: () => ({}),
  on: { where: (_state, _none: undefined, ctx) => ctx.node },
});

it.each([1, 2])('never runs on the main node, however often it crashes %i workers', async (nodes) => {
  const places: string[] = [];
  const simulation = defineActorSimulation({
    name: 'crashes',
    nodes,
    options: { askTimeout: 20_000 },
    faults: { processes: { crashes: () => 0, pauses: false, slow: false } },
    livenessTicks: 60_000,
    async run(system, world) {
      await startEntities(system, { entities: [Place], storage: 'memory' });
      while (places.length < 12 * nodes && !places.includes('main')) {
        const place = await system
          .entity(Place, 'a')
          .ask.where()
          .catch(() => undefined);
        if (place !== undefined) places.push(place);
        if (place !== undefined && place !== 'main') world.crash(place);
        await world.sleep(10);
      }
    },
  });
  const { violation } = await runActors(simulation, new RandomChooser(0));
  expect(violation?.message).toBeUndefined();
  expect(places).not.toContain('main');
  expect(places).toHaveLength(12 * nodes);
});

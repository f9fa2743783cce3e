/** Tests a handler that ends its thread on every call, in the simulator. */

import { defineEntity, startEntities } from 'troupe/entity';
import { defineActorSimulation, RandomChooser, runActors } from 'troupe/sim';
import { expect, it } from 'vitest';

const Place = defineEntity(import.meta, 'Place', {
  init: () => ({}),
  on: { where: (_state, _none: undefined, ctx) => ctx.node },
});

const NO_FAULTS = { processes: { crashes: () => 0, pauses: false, slow: false } };

it.each([
  { nodes: 1, limits: {} },
  { nodes: 2, limits: {} },
  { nodes: 2, limits: { restarts: 1, restartPeriod: 2_000 } },
  { nodes: 1, limits: { restarts: 4, restartPeriod: 15_000 } },
])('never runs on the main node, however often it crashes $nodes workers with $limits', async ({ nodes, limits }) => {
  const places: string[] = [];
  const simulation = defineActorSimulation({
    name: 'crashes',
    nodes,
    options: { askTimeout: 20_000, ...limits },
    faults: NO_FAULTS,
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

it('rejects calls when it has stopped the last worker permanently, until a worker is added', async () => {
  const places: string[] = [];
  const simulation = defineActorSimulation({
    name: 'crashes',
    nodes: 2,
    options: { restarts: 0 },
    faults: NO_FAULTS,
    async run(system, world) {
      await startEntities(system, { entities: [Place], storage: 'memory' });
      const where = async (): Promise<string> => {
        await world.sleep(500);
        const call = system.entity(Place, 'a').ask.where();
        places.push(await call.catch(({ code }) => code));
        return places.at(-1) as string;
      };
      for (let worker = 0; worker < 2; worker++) world.crash(await where());
      await where();
      await system.addNode('spare');
      await where();
    },
  });
  const { violation } = await runActors(simulation, new RandomChooser(0));
  expect(violation?.message).toBeUndefined();
  expect(places.slice(2)).toEqual(['TROUPE_NODE_DOWN', 'spare']);
});

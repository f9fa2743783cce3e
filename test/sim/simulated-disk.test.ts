import { existsSync } from 'node:fs';
import { join } from 'node:path';
import * as raft from 'troupe/raft';
import { defineActorSimulation, RandomChooser, runActors } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { NODES, SERVICES } from '../services/fixtures/durable-services.ts';

describe('on a simulated disk', () => {
  for (const [name, start] of Object.entries(SERVICES))
    it(`${name}: a write survives a crash of every node, runs repeat exactly, and no real file is written`, async () => {
      const root = testDirectory();
      const directory = join(root, 'data');
      const simulation = defineActorSimulation({
        name: 'durable',
        nodes: NODES.length,
        options: {},
        faults: { processes: { crashes: () => 0, pauses: false, slow: false } },
        livenessTicks: 60_000,
        async run(system, world) {
          const service = await start(system, directory);
          const written = await service.write('key');
          for (const node of NODES) world.crash(node);
          await world.sleep(2_000);
          expect(await service.has('key', written)).toBe(true);
          expect(await world.disk.list(directory)).not.toEqual([]);
        },
      });
      const first = await runActors(simulation, new RandomChooser(1));
      expect(first.violation?.message).toBeUndefined();
      expect((await runActors(simulation, new RandomChooser(1))).hash).toBe(first.hash);
      expect(existsSync(directory)).toBe(false);
    });

  it('a call that takes no system, such as bootstrap, uses the simulated disk', async () => {
    const root = testDirectory();
    const directory = join(root, 'data');
    const simulation = defineActorSimulation({
      name: 'bootstrap',
      nodes: 0,
      options: {},
      async run(_, { disk }) {
        await raft.bootstrap({ directory, name: 'kv', nodes: ['n1'] });
        expect(await disk.volumesIn(directory)).toEqual(['n1']);
      },
    });
    expect((await runActors(simulation, new RandomChooser(1))).violation?.message).toBeUndefined();
    expect(existsSync(directory)).toBe(false);
  });
});

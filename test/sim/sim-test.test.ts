import { pathToFileURL } from 'node:url';
import { runSeeds, simTest } from 'troupe/vitest';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';

const MUTEX = pathToFileURL('examples/mutual-exclusion/simulation.ts');

simTest('runs a built-in simulation by name', { seeds: repetitions(200) }, 'commit');
simTest('runs a simulation module by URL', { seeds: repetitions(100), workers: 1, strategy: 'random' }, MUTEX);

it('fails with the seed, the violation, the diagram and the replay command', async () => {
  const failing = runSeeds({ seeds: 200, bug: 'wrong-tie', workers: 1 }, MUTEX);
  await expect(failing).rejects.toThrow(/Seed \d+ breaks 'at most one is inside'/);
  await expect(failing).rejects.toThrow(
    /Shrunk to \d+ events[\s\S]*●[\s\S]*npx troupe sim \S+simulation.ts --bug wrong-tie --seed \d+/,
  );
});

it('fails if a sometimes condition never held', async () => {
  await expect(runSeeds({ seeds: 1, workers: 1 }, 'commit')).rejects.toThrow(/Never reached: 'a transaction /);
});

it('rejects an unknown simulation', async () => {
  await expect(runSeeds({ seeds: 1 }, 'nonsense')).rejects.toMatchObject({ code: 'TROUPE_SIM_DEFINITION' });
});

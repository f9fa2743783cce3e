import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { start } from 'troupe/saga';
import { expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Blocking } from './fixtures/recorded.ts';

it('runs a step once that blocks its thread for longer than the lease', { tags: 'full' }, async () => {
  const folder = testDirectory();
  const [env, nodes] = [join(folder, 'calls'), ['n1', 'n2', 'n3']];
  await using system = await createSystem({
    nodes: nodes.map((name) => ({ name, hangTimeout: false as const })),
  });
  await using sagas = await start(system, { saga: Blocking, env, nodes, storage: 'memory', lease: 1_500 });
  expect((await sagas.run(5_000)).status).toBe('completed');
  expect(readFileSync(env, 'utf8')).toBe('x');
});

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { project, troupeSim } from './node/command.fixture.ts';

const ABD = new URL('../../examples/protocols/abd.sim.ts', import.meta.url);

it('draws a single passing seed, with the names of the handlers', () => {
  const folder = project({ 'simulation.mjs': `export { default } from '${ABD}';` });
  const page = join(folder, 'run.html');
  expect(troupeSim(folder, ['--seeds=2', '--html', page]).stderr).toContain('no diagram was written');
  expect(existsSync(page)).toBe(false);
  expect(troupeSim(folder, ['--seeds=1', '--html', page]).status).toBe(0);
  for (const text of ['abd, seed 1', 'request write', 'n1 → n2: get', 'n1 → n2: set {time', ': answer {time'])
    expect(readFileSync(page, 'utf8').includes(text), text).toBe(true);
}, 180_000);

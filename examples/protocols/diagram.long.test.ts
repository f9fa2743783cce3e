import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';

it('draws a single passing seed, with the names of the handlers', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'troupe-diagram-'));
  const page = join(folder.path, 'run.html');
  const command = [
    'scripts/troupe.js',
    'sim',
    'examples/protocols/abd.sim.ts',
    '--workers=1',
    '--stall=120',
    '--html',
    page,
  ];
  const sim = (flag: string) => spawnSync(process.execPath, [...command, flag], { encoding: 'utf8' });
  expect(sim('--seeds=2').stderr).toContain('no diagram was written');
  expect(existsSync(page)).toBe(false);
  expect(sim('--seed=26').status).toBe(0);
  for (const text of ['abd, seed 26', 'request write', 'n2 → n1: get', 'n2 → n1: set {time', ': answer {time'])
    expect(readFileSync(page, 'utf8').includes(text), text).toBe(true);
}, 180_000);

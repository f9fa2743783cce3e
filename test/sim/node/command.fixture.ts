import { spawnSync } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { testDirectory } from '../../directories.ts';

const ROOT = join(import.meta.dirname, '../../..');

/** Writes the files to a temporary folder, in which the workspace's packages can be imported. */
export function project(files: Readonly<Record<string, string>>): string {
  const folder = testDirectory();
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'), 'junction');
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, name), text);
  return folder;
}

/** Runs `troupe sim` on the folder's simulation.mjs, from seed 1. */
export function troupeSim(folder: string, flags = ['--seeds', '1'], env: NodeJS.ProcessEnv = {}) {
  const command = [
    join(ROOT, 'scripts/troupe.js'),
    'sim',
    './simulation.mjs',
    '--from=1',
    '--workers=1',
    '--stall=120',
  ];
  const options = { cwd: folder, encoding: 'utf8', env: { ...process.env, ...env } } as const;
  return spawnSync(process.execPath, [...command, ...flags], options);
}

import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { installedRuntime } from './installed-runtime.ts';

const PROGRAM = `
import { createSystem } from 'troupe';
import { Echo } from './troupe.actors.ts';
await using system = await createSystem({ nodes: 1 });
const echo = await system.spawn(Echo, undefined, { node: 'n1' });
const found = ['@troupe/actors', '@troupe/clocks', '@troupe/raft'].map((name) => import.meta.resolve(name));
console.log(JSON.stringify({ answer: await echo.ask.number(7), found }));
`;

test('the preload makes every thread use the same published runtime', () => {
  const printed = execFileSync(process.execPath, ['--import', installedRuntime(), '--input-type=module'], {
    cwd: import.meta.dirname,
    input: PROGRAM,
    encoding: 'utf8',
  });
  // A worker that loaded a second copy of the runtime would not find the actor definition.
  expect(JSON.parse(printed)).toEqual({
    answer: 7,
    found: [
      expect.stringMatching(/installed\/node_modules\/@troupe\/actors\/dist\/index\.js$/),
      expect.stringMatching(/installed\/node_modules\/@troupe\/clocks\/dist\/index\.js$/),
      expect.stringMatching(/packages\/protocols\/raft\/src\/index\.ts$/),
    ],
  });
}, 60_000);

import { expect, it } from 'vitest';
import { project, troupeSim } from './command.fixture.ts';

it('gives each incarnation its own process object, and the modules on its disk', () => {
  const folder = project({
    'changed.json': '"real"',
    'deleted.json': '"real"',
    'config.mjs': 'export default "real"',
    'read.cjs': `
      const read = (name) => { try { return require(name); } catch ({ code }) { return code; } };
      require('process').copies++;
      module.exports = ['./changed.json', './created', './deleted.json'].map(read);`,
    'hooks.mjs': `Object.defineProperty(process, 'copies', { value: process.copies ?? 0, writable: true });`,
    'app.mjs': `
      import fs from 'node:fs';
      import imported, { argv } from 'node:process';
      import { onExit } from 'signal-exit';
      import './hooks.mjs';
      import config from './config.mjs';
      import files from './read.cjs';
      export const seen = [imported.copies, argv[1] === import.meta.filename, config, ...files];
      process.on('SIGTERM', () => process.exit());
      onExit(() => {
        for (const name of ['changed.json', 'created.json']) fs.writeFileSync(name, '"new"');
        fs.writeFileSync('config.mjs', 'export default "new"');
        fs.rmSync('deleted.json');
      });`,
    'simulation.mjs': `
      import assert from 'node:assert/strict';
      const main = ({ load }) => load(new URL('./app.mjs', import.meta.url));
      async function run(world) {
        world.kill('b');
        await world.whenUp('a');
        await world.restart('a');
        await world.start('b');
        assert.deepEqual(await world.call('a', ({ seen }) => seen), [1, false, 'new', 'new', 'new', 'MODULE_NOT_FOUND']);
        assert.deepEqual(await world.call('b', ({ seen }) => seen), [1, false, 'real', 'real', 'MODULE_NOT_FOUND', 'real']);
      }
      export default { name: 'restart', faults: false, processes: { a: main, b: main }, run };`,
  });
  const { stdout, stderr } = troupeSim(folder, ['--seeds=2']);
  expect(stdout + stderr).toContain('No violation');
  expect(stdout + stderr).toContain('process.argv[1] does not name the loaded file');
}, 180_000);

/** Keyv's test suite depends on SQLite and on its own version of Vitest, so the workspace does not install it. */
import { join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { NPM_INSTALL, Project } from './project.fixture.ts';

const TESTS = `
  import keyvTestSuite from '@keyv/test-suite';
  import Keyv from 'keyv';
  import { createSystem } from 'troupe';
  import { keyvStore, start } from 'troupe/cache';
  import * as vitest from 'vitest';
  const system = await createSystem({ nodes: 'inline' });
  const cache = await start(system, { nodes: { a: 'main', b: 'main', c: 'main' }, near: true });
  vitest.afterAll(() => system[Symbol.asyncDispose]());
  keyvTestSuite(vitest, Keyv, () => keyvStore(cache));`;

test("the cache passes Keyv's test suite", { tags: 'full' }, async () => {
  const project = new Project(join(inject('installed'), 'keyv'), { 'keyv.test.js': TESTS });
  await project.run(...NPM_INSTALL, '--ignore-scripts', '@keyv/test-suite@2.1.2', 'keyv@5.6.0');
  const report = await project.run('node', 'node_modules/vitest/vitest.mjs', 'run', '--testTimeout=120000');
  expect(report).toMatch(/Tests +(\d\d) passed \(\1\)/);
});

import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { loadSubject } from './registry.ts';

const PROGRAM = `
import { findPackageJSON } from 'node:module';
import { readFileSync } from 'node:fs';
import { createSystem } from 'troupe';
import { Echo } from './troupe.actors.ts';
await using system = await createSystem({ nodes: 1 });
const echo = await system.spawn(Echo, undefined, { node: 'n1' });
const versionOf = (name) => JSON.parse(readFileSync(findPackageJSON(import.meta.resolve(name)), 'utf8')).version;
const versions = ['troupe', 'troupe/dht', '@troupe/actors', '@troupe/dht'].map(versionOf);
console.log(JSON.stringify({ answer: await echo.ask.number(7), versions: [...new Set(versions)] }));
`;

const release = await loadSubject('troupe:0.9.0');

test.skipIf(release.unavailable?.())(
  'the subject of a release loads it on every thread (needs the Git history)',
  () => {
    const printed = execFileSync(process.execPath, ['--import', release.preload?.() as string, '--input-type=module'], {
      cwd: import.meta.dirname,
      input: PROGRAM,
      encoding: 'utf8',
    });
    expect(JSON.parse(printed)).toEqual({ answer: 7, versions: ['0.9.0'] });
  },
);

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type Manifest, ROOT, readJson, readPackages } from '../workspace.ts';
import { linkImports, merged, standaloneManifest } from './standalone.ts';

const packages = readPackages();

it('the root manifest lists the dependencies of all packages, for an installation from Git', () => {
  expect(readJson<Manifest>(join(ROOT, 'package.json')).dependencies).toEqual(merged(packages, 'dependencies'));
});

it('the self-contained package depends on no @troupe package, and its peers stay optional', () => {
  const manifest = standaloneManifest(packages);
  expect(JSON.stringify(manifest)).not.toContain('@troupe/');
  expect(manifest).toMatchObject({
    dependencies: { lmdb: expect.any(String) },
    peerDependenciesMeta: { ioredis: { optional: true } },
  });
});

it('imports of @troupe packages become relative, except in docstrings', () => {
  const lines = (actors: string, testkit: string) =>
    `export * from "${actors}";\ntype A = import('${testkit}').A;\n * import { a } from '@troupe/actors';`;
  expect(linkImports(packages, 'lib/sim/dist/a.d.ts', lines('@troupe/actors', '@troupe/actors/testkit'))).toBe(
    lines('../../actors/dist/index.js', '../../actors/dist/testkit/index.js'),
  );
  expect(() => linkImports(packages, 'dist/a.js', "import '@troupe/actors/none';")).toThrow(/no package exports/);
});

import { cpSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { beforeEach, describe, expect, it } from 'vitest';
import { checkLayering } from '../verify/layering.ts';
import { layerOf, readArchitecture } from '../verify/layers.ts';
import { checkManifests } from '../verify/manifests.ts';
import { readSnippets } from '../verify/snippets.ts';
import { ROOT, readJson, readPackages, readReferences } from '../workspace.ts';
import { newPackage } from './main.ts';

let root: string;

beforeEach(() => {
  root = testDirectory();
  for (const path of ['scripts/verify/layers.json', 'tsconfig.json']) cpSync(join(ROOT, path), join(root, path));
  mkdirSync(join(root, 'packages/more-protocols'), { recursive: true });
});

describe('a new package', () => {
  it('passes the checks as generated', () => {
    newPackage({ id: 'raft', description: 'Consensus.' }, root);
    const packages = readPackages(root);
    expect(packages.map((pack) => pack.manifest.name)).toEqual(['@troupe/raft']);
    const exists = (path: string) => existsSync(join(root, path));
    expect(checkManifests({ packages, references: ['raft'], members: [], exists })).toEqual([]);
    const tools = ['vitest'];
    expect(checkLayering({ architecture: readArchitecture(root), packages, members: [], tools })).toEqual([]);
  });

  it('is referred to by the root, and has a README with a snippet', () => {
    const written = newPackage({ id: 'raft' }, root);
    expect(readReferences(join(root, 'tsconfig.json'))).toContain('raft');
    expect(written).toContain('packages/more-protocols/raft/README.md');
    const text = readFileSync(join(root, 'packages/more-protocols/raft/README.md'), 'utf8');
    expect(readSnippets({ path: 'README.md', text })).toEqual([
      expect.objectContaining({ text: expect.stringContaining("import { IDENTITY } from '@troupe/raft';") }),
    ]);
  });

  it('needs a group that exists', () => {
    expect(() => newPackage({ id: 'raft', group: 'attic' }, root)).toThrow(
      /^Expected --group to be one of foundation, .*, got attic\.$/,
    );
  });

  it('has no Node.js types if its layer is pure', () => {
    newPackage({ id: 'raft' }, root);
    newPackage({ id: 'storage' }, root);
    const options = (id: string) =>
      readJson<{ compilerOptions: object }>(join(root, `packages/more-protocols/${id}/tsconfig.json`));
    expect(options('raft').compilerOptions).toHaveProperty('types', []);
    expect(options('storage').compilerOptions).not.toHaveProperty('types');
  });

  it('is added to the requested layer, or by default to the protocol layer', () => {
    expect(() => newPackage({ id: 'a-host', layer: 'attic' }, root)).toThrow(
      /Expected --layer to be one of foundation, .* got attic/,
    );
    newPackage({ id: 'a-host', layer: 'simulator' }, root);
    newPackage({ id: 'a-protocol' }, root);
    expect(['a-host', 'a-protocol'].map((id) => layerOf(readArchitecture(root), id)?.layer)).toEqual([
      'simulator',
      'protocols',
    ]);
  });

  it('cannot have an existing or invalid name', () => {
    newPackage({ id: 'raft' }, root);
    expect(() => newPackage({ id: 'raft' }, root)).toThrow(/already exists/);
    expect(() => newPackage({ id: '../raft' }, root)).toThrow(/Expected a name such as/);
  });
});

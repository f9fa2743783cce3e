import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { testDirectory } from '@troupe/test/directories';
import { expect, test } from 'vitest';
import { ownDependency } from './own-dependency.ts';
import { troupe } from './troupe.fixture.ts';

test('writes the chosen template beside other files', async () => {
  const directory = join(testDirectory(), 'My Shop');
  mkdirSync(join(directory, '.git'), { recursive: true });
  const { code, stdout } = await troupe(['init', directory, '--template', 'durable', '--troupe', 'a.tgz', '--json']);
  const { files } = JSON.parse(stdout);
  expect(code).toBe(0);
  expect(files).toContain('shop.ts');
  expect(readdirSync(directory).sort()).toEqual(['.git', ...files].sort());
  expect(JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'))).toMatchObject({
    name: 'my-shop',
    dependencies: { troupe: `file:${resolve('a.tgz')}` },
  });
});

test('writes nothing if a file or a broken link is in the way', async () => {
  const directory = testDirectory();
  writeFileSync(join(directory, 'main.ts'), 'mine');
  symlinkSync(join(directory, 'elsewhere'), join(directory, 'README.md'), 'junction');
  expect(await troupe(['init', directory, '--troupe', '0.4.0'])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('already has README.md, main.ts'),
  });
  expect(readdirSync(directory).sort()).toEqual(['README.md', 'main.ts']);
  expect(readFileSync(join(directory, 'main.ts'), 'utf8')).toBe('mine');
});

test('rejects an unknown template before it creates the directory', async () => {
  const root = testDirectory();
  expect(await troupe(['init', join(root, 'app'), '--template', '..'])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('one of actors, durable, protocol'),
  });
  expect(readdirSync(root)).toEqual([]);
});

test.each([
  ['a tarball', 'troupe', 'troupe', 'file:../troupe.tgz'],
  ['a tarball, with pnpm', '.pnpm/troupe@file/node_modules/troupe', 'troupe', 'file:../troupe.tgz'],
  ['a Git URL, with npx', 'troupe-workspace', 'troupe-workspace', 'git+file:///clone#main'],
])('a project inherits an installation from %s', (_source, path, name, source) => {
  const project = testDirectory();
  writeFileSync(join(project, 'package.json'), JSON.stringify({ dependencies: { [name]: source } }));
  expect(ownDependency(undefined, join(project, 'node_modules', path, 'lib/cli/dist'))).toBe(
    source.startsWith('file:') ? `file:${resolve(project, '../troupe.tgz')}` : source,
  );
});

test('a project from a clone installs it by its Git URL', () => {
  const clone = testDirectory();
  const folder = join(clone, 'packages/cli/src');
  expect(ownDependency(undefined, folder)).toBeUndefined();
  mkdirSync(join(clone, '.git'));
  expect(ownDependency(undefined, folder)).toBe(`git+${pathToFileURL(clone)}`);
});

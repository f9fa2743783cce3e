import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, test } from 'vitest';
import { ownDependency } from './own-dependency.ts';
import { projectFiles } from './project-files.ts';
import { troupe } from './troupe.fixture.ts';

test('writes the chosen template beside other files', async () => {
  const directory = join(testDirectory(), 'My Shop');
  mkdirSync(join(directory, '.git'), { recursive: true });
  const tarball = join(directory, '../a.tgz');
  writeFileSync(tarball, 'packed');
  const { code, stdout } = await troupe(['init', directory, '--template', 'durable', '--troupe', tarball, '--json']);
  const { files } = JSON.parse(stdout);
  expect(code).toBe(0);
  expect(files).toContain('shop.ts');
  expect(readdirSync(directory).sort()).toEqual(['.git', ...files].sort());
  expect(JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8'))).toMatchObject({
    name: 'my-shop',
    dependencies: { troupe: 'file:troupe.tgz' },
  });
  expect(readFileSync(join(directory, 'troupe.tgz'), 'utf8')).toBe('packed');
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

test('a project from a clone gets a tarball, or nothing if the build fails', async () => {
  const [clone, project] = [testDirectory(), testDirectory()];
  const init = () => troupe(['init', project, '--troupe', clone, '--json']);
  expect(await init()).toMatchObject({ code: 1, stdout: expect.stringContaining('neither a tarball nor a clone') });

  const script = join(clone, 'scripts/pack/pack-standalone.ts');
  const pack = "require('node:fs').writeFileSync(process.argv[2] + '/troupe-1.tgz', 'built'); console.log('output');";
  mkdirSync(join(script, '..'), { recursive: true });
  writeFileSync(script, `${pack} process.exit(1);`);
  expect(await init()).toMatchObject({ code: 1, stdout: expect.stringContaining('Cannot build Troupe') });
  expect(readdirSync(project)).toEqual([]);

  writeFileSync(script, pack);
  expect(JSON.parse((await init()).stdout)).toMatchObject({ troupe: 'file:troupe.tgz' });
  expect(readFileSync(join(project, 'troupe.tgz'), 'utf8')).toBe('built');
});

test('the command finds the clone that it runs in', () => {
  expect(ownDependency()).toBe(`file:${resolve(import.meta.dirname, '../../../..')}`);
});

test('a project allows Git dependencies only if Troupe is one', () => {
  expect(projectFiles('actors', 'app', 'git+file:///clone').get('.npmrc')).toBe('allow-git=root\n');
  expect(projectFiles('actors', 'app', 'file:troupe.tgz').has('.npmrc')).toBe(false);
});

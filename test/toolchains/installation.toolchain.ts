import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, inject, test } from 'vitest';
import { NPM_INSTALL, OUTPUT, Project, program, ROOT, tool } from './project.fixture.ts';

const installed = (name: string, files = program('.ts')) => new Project(join(inject('installed'), name), files);
const fresh = (name: string) => new Project(join(inject('outside'), name), program('.ts'));

test('npm installs the one tarball', async () => {
  expect(await installed('node').run('node', 'src/main.ts')).toBe(OUTPUT);
});

test('pnpm installs the one tarball', { tags: 'full' }, async () => {
  const project = fresh('pnpm');
  await project.run(
    'node',
    tool('pnpm/bin/pnpm.mjs'),
    'add',
    '--prefer-offline',
    '--ignore-scripts',
    inject('tarball'),
  );
  expect(await project.run('node', 'src/main.ts')).toBe(OUTPUT);
  // LMDB loads without its install script.
  const store =
    "import { bootstrap } from 'troupe/raft'; await bootstrap({ name: 'A', nodes: ['n1'], directory: 'data' });";
  await project.run('node', '--input-type=module', '--eval', store);
  expect(readdirSync(join(project.folder, 'data'))).not.toEqual([]);
});

// This installs the last commit, without uncommitted changes. It builds the whole workspace again, which takes minutes.
test('npm installs from a Git URL', { tags: 'full' }, async () => {
  const project = fresh('git');
  await project.run(...NPM_INSTALL, `troupe@git+${pathToFileURL(ROOT)}`);
  expect(await project.run('node', 'src/main.ts')).toBe(OUTPUT);
  expect(await project.run('node_modules/.bin/troupe', 'sim', '--list')).toContain('raft');
  const { troupe } = JSON.parse(await project.run('node_modules/.bin/troupe', 'init', 'app', '--json'));
  expect(troupe).toContain(`git+${pathToFileURL(ROOT)}`);
});

test('every entry point but the adapters loads without the optional peer dependencies', async () => {
  const { exports } = JSON.parse(readFileSync(join(inject('installed'), 'node_modules/troupe/package.json'), 'utf8'));
  const adapters = ['./web', './client', './langgraph'];
  const entries = Object.keys(exports).filter((name) => exports[name] !== null && !adapters.includes(name));
  const main = `${entries.map((name) => `import 'troupe${name.slice(1)}';`).join('\n')} console.log('loaded');`;
  expect(await installed('entries', { 'main.js': main }).run('node', 'main.js')).toBe('loaded\n');
});

test('the inspector serves its prebuilt page, and reads a worker node', async () => {
  const main = `
    import { createSystem } from 'troupe';
    import { inspect } from 'troupe/inspector';
    await using system = await createSystem({ nodes: 1 });
    const url = await inspect(system);
    const page = await (await fetch(url)).text();
    const actors = await (await fetch(new URL('api/actors' + url.search, url))).json();
    console.log(page.includes('Deepest mailbox'), JSON.stringify(actors.missing));`;
  expect(await installed('inspector', { 'main.js': main }).run('node', 'main.js')).toBe('true []\n');
});

test("import 'troupe' loads no dependency that actors do not need", async () => {
  const main = `
    import { registerHooks } from 'node:module';
    const packages = new Set();
    const load = (url, context, next) => (packages.add(/node_modules.([^/]+)/.exec(url)?.[1]), next(url, context));
    registerHooks({ load });
    await import('troupe');
    console.log([...packages].filter(Boolean).sort().join());`;
  expect(await installed('lean', { 'main.js': main }).run('node', 'main.js')).toBe('comlink,troupe\n');
});

test('a workload of troupe bench runs in an installed package', { tags: 'full' }, async () => {
  const bin = join(inject('installed'), 'node_modules/.bin/troupe');
  const report = JSON.parse(
    await installed('workload', {}).run(bin, 'bench', 'entities', '--seconds', '0.2', '--json'),
  );
  expect(report).toMatchObject({ ok: true, workload: 'entities' });
});

test('troupe bench runs in an installed package', async () => {
  const bin = join(inject('installed'), 'node_modules/.bin/troupe');
  const report = JSON.parse(await installed('bench', {}).run(bin, 'bench', '--seconds', '0.2', '--json'));
  for (const result of [report.troupe, report.messagePort]) {
    expect(result.messagesPerSecond).toBeGreaterThan(0);
    expect(result.roundTripP99Microseconds).toBeGreaterThanOrEqual(result.roundTripP50Microseconds);
  }
});

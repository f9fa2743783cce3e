import { cpSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hasNatsServer, startNats } from '@troupe/nats/testing';
import { expect, inject, test } from 'vitest';
import { OUTPUT, Project, tool, WITH_RAFT } from './project.fixture.ts';

const esbuild = (options: object) => `
  import { build } from 'esbuild';
  const options = { entryPoints: ['src/main.ts'], bundle: true, platform: 'node', target: 'node26', outdir: 'dist' };
  await build({ ...options, ...${JSON.stringify(options)}, plugins: [troupePlugin.esbuild()] });`;

const vite = (ssr: object) => `
  import { build } from 'vite';
  await build({ build: { ssr: 'src/main.ts' }, ssr: ${JSON.stringify(ssr)}, plugins: [troupePlugin.vite()] });`;

/** Builds twice, because the second build takes every module from the cache instead of transforming it. */
const webpack = (options: object) => `
  import { promisify } from 'node:util';
  import webpack from 'webpack';
  const options = { entry: './src/main.ts', target: 'node26', mode: 'production', optimization: { minimize: false } };
  const compiler = webpack({ ...options, cache: true, ...${JSON.stringify(options)}, plugins: [troupePlugin.webpack()] });
  for (const _ of [1, 2]) {
    const stats = await promisify(compiler.run.bind(compiler))();
    if (stats.hasErrors() || stats.hasWarnings()) throw new Error(stats.toString('errors-warnings'));
  }`;

async function bundle(name: string, script: string, sources = WITH_RAFT): Promise<Project> {
  const files = { ...sources, 'build.js': `import { troupePlugin } from 'troupe/bundler';${script}` };
  const project = new Project(join(inject('installed'), name.replace(/\W+/g, '-')), files);
  await project.run('node', 'build.js');
  return project;
}

const BUNDLES = [
  [
    'esbuild, ES modules',
    esbuild({ format: 'esm', splitting: true, minify: true, entryNames: 'app/[name]' }),
    'app/main.js',
  ],
  ['esbuild, CommonJS', esbuild({ outExtension: { '.js': '.cjs' } }), 'main.cjs'],
  ['Vite SSR', vite({ noExternal: true }), 'main.js'],
  ['webpack, CommonJS', webpack({ output: { filename: '[name].cjs', clean: true } }), 'main.cjs'],
  ['webpack, ES modules', webpack({ output: { module: true }, experiments: { outputModule: true } }), 'main.mjs'],
] as const;

const IS_SHORT = process.env['TROUPE_LONG'] === 'short';

test.each(BUNDLES.filter(([name]) => !IS_SHORT || !name.endsWith('CommonJS')))(
  '%s: the bundle runs without sources and node_modules',
  async (name, script, main) => {
    const { folder } = await bundle(name, script);
    const deployed = new Project(join(inject('outside'), name), {});
    cpSync(join(folder, 'dist'), deployed.folder, { recursive: true });
    expect(await deployed.run('node', main)).toBe(OUTPUT);
  },
);

test.each([
  ['esbuild with external packages', esbuild({ format: 'esm', packages: 'external' })],
  ['Vite SSR with external packages', vite({})],
])('%s: the bundle runs without sources', { tags: 'full' }, async (name, script) => {
  const project = await bundle(name, script);
  for (const path of Object.keys(WITH_RAFT)) writeFileSync(join(project.folder, path), 'throw new Error();');
  expect(await project.run('node', 'dist/main.js')).toBe(OUTPUT);
});

/** The library validates the address before any connection, so this error shows that it has been loaded. */
const ZOOKEEPER = {
  'src/main.ts': `
    import { connect } from 'troupe/lock';
    connect({ backend: 'zookeeper', servers: '127.0.0.1:port' }).catch((error) => console.log(error.message));`,
};

test('webpack: the bundle has the client of ZooKeeper', async () => {
  const name = 'zookeeper';
  const modules = join(inject('installed'), 'node_modules');
  symlinkSync(tool('node-zookeeper-client'), join(modules, 'node-zookeeper-client'), 'junction');
  const { folder } = await bundle(name, webpack({ output: { filename: '[name].cjs' } }), ZOOKEEPER);
  const deployed = new Project(join(inject('outside'), name), {});
  cpSync(join(folder, 'dist'), deployed.folder, { recursive: true });
  expect(await deployed.run('node', 'main.cjs')).toContain('host:port addresses');
});

/** Two processes of a cluster. The second asks an actor on a thread of the first, and both have a tracing module. */
const CLUSTER = {
  ...WITH_RAFT,
  'src/tracing.ts': "import { isMainThread } from 'node:worker_threads'; if (isMainThread) console.log('traced');",
  'src/main.ts': `
    import { setTimeout } from 'node:timers/promises';
    import { createSystem } from 'troupe';
    import { nats } from 'troupe/nats';
    import { instrument } from 'troupe/telemetry';
    import { Counter } from './actors.ts';
    const servers = process.argv.slice(2);
    const definitions = new URL('./actors.ts', import.meta.url);
    const join = (process) => createSystem({ nodes: 1, definitions, cluster: nats({ servers, name: 'test', process }) });
    async function main() {
      await using a = await join('a');
      await using b = await join('b');
      await using telemetry = await instrument(a, { tracing: new URL('./tracing.ts', import.meta.url) });
      await a.spawn(Counter, 2, { node: 'n1', offer: true });
      while ((await b.find(Counter)).length === 0) await setTimeout(20);
      console.log((await (await b.find(Counter))[0].ask.add(20)).total);
    }
    void main();`,
};

test.runIf(hasNatsServer()).each([
  ['cluster, esbuild', esbuild({ format: 'esm' })],
  ['cluster, Vite SSR', vite({ noExternal: true })],
])(
  '%s: the definitions and tracing modules survive bundling (needs nats-server)',
  { tags: 'full' },
  async (name, script) => {
    await using broker = await startNats();
    const { folder } = await bundle(name, script, CLUSTER);
    const deployed = new Project(join(inject('outside'), name), {});
    cpSync(join(folder, 'dist'), deployed.folder, { recursive: true });
    expect(await deployed.run('node', 'main.js', ...broker.urls)).toBe('traced\n42\n');
  },
);

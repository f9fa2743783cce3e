import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { OUTPUT, Project, WITH_RAFT } from './project.fixture.ts';

const esbuild = (options: object) => `
  import { build } from 'esbuild';
  const options = { entryPoints: ['src/main.ts'], bundle: true, platform: 'node', target: 'node24', outdir: 'dist' };
  await build({ ...options, ...${JSON.stringify(options)}, plugins: [troupePlugin.esbuild()] });`;

const vite = (ssr: object) => `
  import { build } from 'vite';
  await build({ build: { ssr: 'src/main.ts' }, ssr: ${JSON.stringify(ssr)}, plugins: [troupePlugin.vite()] });`;

/** Builds twice, because the second build takes every module from the cache instead of transforming it. */
const webpack = (options: object) => `
  import { promisify } from 'node:util';
  import webpack from 'webpack';
  const options = { entry: './src/main.ts', target: 'node24', mode: 'production', optimization: { minimize: false } };
  const compiler = webpack({ ...options, cache: true, ...${JSON.stringify(options)}, plugins: [troupePlugin.webpack()] });
  for (const _ of [1, 2]) {
    const stats = await promisify(compiler.run.bind(compiler))();
    if (stats.hasErrors() || stats.hasWarnings()) throw new Error(stats.toString('errors-warnings'));
  }`;

async function bundle(name: string, script: string): Promise<Project> {
  const files = { ...WITH_RAFT, 'build.js': `import { troupePlugin } from 'troupe/bundler';${script}` };
  const project = new Project(join(inject('installed'), name.replace(/\W+/g, '-')), files);
  await project.run('node', 'build.js');
  return project;
}

test.each([
  [
    'esbuild, ES modules',
    esbuild({ format: 'esm', splitting: true, minify: true, entryNames: 'app/[name]' }),
    'app/main.js',
  ],
  ['esbuild, CommonJS', esbuild({ outExtension: { '.js': '.cjs' } }), 'main.cjs'],
  ['Vite SSR', vite({ noExternal: true }), 'main.js'],
  ['webpack, CommonJS', webpack({ output: { filename: '[name].cjs', clean: true } }), 'main.cjs'],
  ['webpack, ES modules', webpack({ output: { module: true }, experiments: { outputModule: true } }), 'main.mjs'],
])('%s: the bundle runs without sources and node_modules', async (name, script, main) => {
  const { folder } = await bundle(name, script);
  const deployed = new Project(join(inject('outside'), name), {});
  cpSync(join(folder, 'dist'), deployed.folder, { recursive: true });
  expect(await deployed.run('node', main)).toBe(OUTPUT);
});

test.each([
  ['esbuild with external packages', esbuild({ format: 'esm', packages: 'external' })],
  ['Vite SSR with external packages', vite({})],
])('%s: the bundle runs without sources', async (name, script) => {
  const project = await bundle(name, script);
  for (const path of Object.keys(WITH_RAFT)) writeFileSync(join(project.folder, path), 'throw new Error();');
  expect(await project.run('node', 'dist/main.js')).toBe(OUTPUT);
});

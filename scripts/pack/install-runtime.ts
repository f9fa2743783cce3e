/**
 * `node scripts/pack/install-runtime.ts FOLDER` writes the bundled runtime packages to FOLDER/node_modules.
 *
 * With `--standalone`, it writes the self-contained `troupe` package instead, with only the files that its main entry
 * point loads. Unlike `npm run pack`, it does not compile the workspace.
 */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { transformSync } from 'rolldown/utils';
import { type Package, ROOT, readPackages } from '../workspace.ts';
import { type BuiltFile, joinModules, RUNTIME } from './join.ts';
import { builtPath, publishManifest } from './publish-manifest.ts';
import { finish } from './stage.ts';
import { FACADE, stageStandalone } from './standalone.ts';

const { values, positionals } = parseArgs({ options: { standalone: { type: 'boolean' } }, allowPositionals: true });
const [project] = positionals;
if (project === undefined) throw new Error('Expected a folder: node scripts/pack/install-runtime.ts FOLDER');
const installed = join(project, 'node_modules');
const staging = values.standalone ? join(project, 'staging') : join(installed, '@troupe');
const packages = readPackages().filter(({ id }) => RUNTIME.has(id) || (values.standalone && id === FACADE));
for (const pack of packages) {
  const files = [
    { path: 'package.json', text: JSON.stringify(publishManifest(pack.manifest)) },
    ...(pack.id === FACADE ? mainEntry(pack) : await joinModules(pack, ROOT)),
  ];
  for (const { path, text } of files) {
    const file = join(staging, pack.id, path);
    mkdirSync(dirname(file), { recursive: true });
    // Another run may be reading it.
    writeFileSync(`${file}.${process.pid}`, path.endsWith('.js') ? finish(path, text) : text);
    renameSync(`${file}.${process.pid}`, file);
  }
}
if (values.standalone) stageStandalone(packages, staging, join(installed, FACADE));

/** Compiles the facade's index and the modules that it re-exports. */
function mainEntry({ sources }: Package): BuiltFile[] {
  const named = (name: string) => sources.filter(({ path }) => path === `packages/${FACADE}/src/${name}`);
  const index = named('index.ts');
  const parts = index.flatMap(({ text }) => [...text.matchAll(/from '\.\/(.+)'/g)]);
  return [...index, ...parts.flatMap(([, name]) => named(name as string))].map(({ path, text }) => ({
    path: builtPath(path, '.js').slice(`packages/${FACADE}/`.length),
    text: transformSync(path, text).code,
  }));
}

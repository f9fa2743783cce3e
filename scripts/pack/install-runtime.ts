/**
 * `node scripts/pack/install-runtime.ts FOLDER` writes the bundled runtime packages to FOLDER/node_modules.
 *
 * With `--standalone`, it writes the self-contained `troupe` package instead, with only its main entry point.
 * `--service raft` adds the entry point `troupe/raft`. `--root` names the workspace of an earlier release, whose own
 * scripts then bundle it. Unlike `npm run pack`, it does not compile the workspace.
 */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { transformSync } from 'rolldown/utils';
import { isTestMaterial, type Package, ROOT, readPackages, type SourceFile } from '../workspace.ts';
import type { BuiltFile } from './join.ts';
import { builtPath, publishManifest } from './publish-manifest.ts';
import { finish } from './stage.ts';
import { FACADE, stageStandalone, withDependencies } from './standalone.ts';

const { values, positionals } = parseArgs({
  options: { standalone: { type: 'boolean' }, service: { type: 'string' }, root: { type: 'string', default: ROOT } },
  allowPositionals: true,
});
const [project] = positionals;
if (project === undefined) throw new Error('Expected a folder: node scripts/pack/install-runtime.ts FOLDER');
const bundler: typeof import('./join.ts') = await import(pathToFileURL(join(values.root, 'scripts/pack/join.ts')).href);
const { joinModules, RUNTIME, JOINED } = bundler;
const installed = join(project, 'node_modules');
const staging = values.standalone ? join(project, 'staging') : join(installed, '@troupe');
const services = values.service === undefined ? [] : [values.service];
const all = readPackages(values.root);
const packages = [
  ...withDependencies([...RUNTIME, ...services], all),
  ...all.filter(({ id }) => values.standalone && id === FACADE),
];
for (const pack of packages) {
  const files = [
    { path: 'package.json', text: JSON.stringify(publishManifest(pack.manifest)) },
    ...(JOINED.has(pack.id) ? await joinModules(pack, values.root) : modulesOf(pack).map(compile)),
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

/** Returns the modules of a package that ship. Of the facade, it returns only those of the chosen entry points. */
function modulesOf({ id, sources }: Package): SourceFile[] {
  if (id !== FACADE) return sources.filter(({ path }) => !isTestMaterial(path) && !path.endsWith('.d.ts'));
  const named = (name: string) => sources.filter(({ path }) => path.endsWith(`/${FACADE}/src/${name}`));
  const entries = ['index', ...services].flatMap((name) => named(`${name}.ts`));
  const parts = entries.flatMap(({ text }) => [...text.matchAll(/from '\.\/(.+)'/g)]);
  return [...entries, ...parts.flatMap(([, name]) => named(name as string))];
}

function compile({ path, text }: SourceFile): BuiltFile {
  const built = builtPath(`.${path.slice(path.indexOf('/src/'))}`, '.js');
  return { path: built, text: transformSync(path, text).code };
}

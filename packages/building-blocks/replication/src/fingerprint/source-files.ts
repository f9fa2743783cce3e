/** Finds and reads the program's own files. Troupe and the installed packages are not among them. */
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type LinkedModule, link } from './bindings.ts';
import { packageMaps, requireFrom, tsconfigs } from './libraries.ts';
import { parse } from './syntax.ts';

export interface SourceFile {
  readonly path: string;
  readonly text: string;
  /** It is missing if the file is not a script. */
  readonly module: LinkedModule | undefined;
}

interface Manifest {
  readonly name?: string;
  readonly main?: string;
  readonly exports?: string;
  readonly imports?: Record<`#${string}`, string>;
}

export const TROUPE: RegExp = /^(troupe|@troupe\/[^/]+)(\/|$)/;
const ENDINGS = ['.ts', '.tsx', '.js', '.jsx', '.json'];

/** Definitions that load together share their trees, which are then freed. */
const parsed = new Map<string, WeakRef<SourceFile>>();

/** Returns undefined for a file that cannot be read. */
export function textOf(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return undefined;
  }
}

export function readSource(path: string): SourceFile | undefined {
  const text = textOf(path);
  if (text === undefined) return undefined;
  const known = parsed.get(path)?.deref();
  if (known?.text === text) return known;
  const tree = parse(path, text);
  const file = { path, text, module: tree && link(tree) };
  parsed.set(path, new WeakRef(file));
  return file;
}

/** Whether a file belongs to the program. A package of the same workspace does. */
export function isOwnFile(path: string): boolean {
  if (/[\\/]node_modules[\\/]/.test(path)) return false;
  const [folder, { name = '' }] = packageOf(path);
  return !(TROUPE.test(name) && /^(src|dist)[\\/]/.test(relative(folder, path)));
}

/** Returns the file of the program that a specifier names, or undefined for any other module. */
export function resolveOwn(specifier: string, importer: string, by: 'import' | 'require'): string | undefined {
  if (isBuiltin(specifier) || TROUPE.test(specifier)) return undefined;
  for (const base of candidatesOf(specifier, importer, by)) {
    const endings = [...ENDINGS, ...ENDINGS.map((ending) => `/index${ending}`)];
    const paths = [
      base,
      base.replace(/js(x?)$/, 'ts$1'),
      base.replace(/js$/, 'tsx'),
      ...endings.map((ending) => base + ending),
    ];
    const found = paths.find(isFile);
    if (found === undefined) continue;
    const real = realpathSync(found);
    return isOwnFile(real) ? real : undefined;
  }
  return undefined;
}

function* candidatesOf(specifier: string, importer: string, by: 'import' | 'require'): Generator<string, void, void> {
  const path = specifier.replace(/\?.*/, '');
  if (path.startsWith('file:')) return yield fileURLToPath(path);
  if (path.startsWith('.') || isAbsolute(path)) return yield resolve(dirname(importer), path);
  yield* aliasesOf(path, importer);
  const { resolveExports, resolveImports } = packageMaps();
  const [home, own] = packageOf(importer);
  const [, name = '', subpath = ''] = /^((?:@[^/]+\/)?[^/]+)\/?(.*)/.exec(path) ?? [];
  const folders =
    requireFrom(importer)
      .resolve.paths(name)
      ?.map((folder) => join(folder, name)) ?? [];
  const folder =
    path.startsWith('#') || own.name === name ? home : folders.find((each) => isFile(join(each, 'package.json')));
  if (folder === undefined) return;
  const { main = 'index', exports, imports = {} } = manifestIn(folder) ?? {};
  let targets: readonly string[];
  try {
    if (path.startsWith('#')) targets = resolveImports(imports, path, ['node', by]);
    else targets = exports ? resolveExports(exports, subpath, ['node', by]) : [subpath || main];
  } catch {
    // The package does not export it, so a tool's own settings resolve it.
    return;
  }
  yield* targets.map((target) => resolve(folder, target));
}

/** Applies `paths` and `baseUrl` of the nearest tsconfig.json. */
function aliasesOf(specifier: string, importer: string): readonly string[] {
  const { getTsconfig, createPathsMatcher } = tsconfigs();
  try {
    const config = getTsconfig(dirname(importer));
    return (config && createPathsMatcher(config)?.(specifier)) ?? [];
  } catch {
    // A deployment may lack the file that it extends. No loader can apply its aliases then.
    return [];
  }
}

function packageOf(path: string): readonly [folder: string, manifest: Manifest] {
  const folder = dirname(path);
  const manifest = folder === path ? {} : manifestIn(folder);
  return manifest === undefined ? packageOf(folder) : [folder, manifest];
}

function manifestIn(folder: string): Manifest | undefined {
  try {
    return Object(JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))) as Manifest;
  } catch {
    return undefined;
  }
}

function isFile(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false })?.isFile() === true;
  } catch {
    return false;
  }
}

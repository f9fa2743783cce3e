/**
 * Lays out the self-contained `troupe` package: the facade, with every other package below `lib/`. Imports between the
 * packages become relative, so no package manager has to find `@troupe/*` in a registry.
 */
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, posix, sep } from 'node:path';
import type { Manifest, Package } from '../workspace.ts';
import { builtPath, type PublishedEntry, type PublishedManifest, publishManifest } from './publish-manifest.ts';

export const FACADE = 'troupe';

const folderOf = ({ id }: Package): string => (id === FACADE ? '.' : `lib/${id}`);

/**
 * Writes the package to `folder`, and returns the paths of its files there.
 *
 * @param staging The directory that holds the staged packages, by id.
 */
export function stageStandalone(packages: readonly Package[], staging: string, folder: string): string[] {
  rmSync(folder, { recursive: true, force: true });
  cpSync(join(staging, FACADE), folder, { recursive: true });
  for (const pack of packages.filter(({ id }) => id !== FACADE)) {
    const [from, to] = [join(staging, pack.id), join(folder, folderOf(pack))];
    mkdirSync(to, { recursive: true });
    for (const name of ['dist', 'templates'].filter((each) => existsSync(join(from, each))))
      cpSync(join(from, name), join(to, name), { recursive: true });
    if (existsSync(join(from, 'lint'))) cpSync(join(from, 'lint'), join(folder, 'lint'), { recursive: true });
    // The command line reads its version from here, and bundlers and their plugin read the other fields.
    const { name, version, type, sideEffects, peerDependencies } = pack.manifest as Manifest & {
      sideEffects?: unknown;
    };
    writeJson(join(to, 'package.json'), { name, version, type, sideEffects, peerDependencies });
  }
  const manifest = standaloneManifest(packages);
  writeJson(join(folder, 'package.json'), manifest);
  const files = globSync('**/*', { cwd: folder, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) =>
      join(entry.parentPath, entry.name)
        .slice(folder.length + 1)
        .split(sep)
        .join('/'),
    );
  for (const path of files.filter((file) => /\.(js|d\.ts)$/.test(file)))
    writeFileSync(join(folder, path), linkImports(packages, path, readFileSync(join(folder, path), 'utf8')));
  const used = reachableDeclarations(folder, Object.values(manifest.exports));
  const unused = new Set(files.filter((path) => path.endsWith('.d.ts') && !used.has(path)));
  for (const path of unused) rmSync(join(folder, path));
  return files.filter((path) => !unused.has(path));
}

/** Returns the paths of the declarations that the entry points import, directly or not. No compiler reads the others. */
function reachableDeclarations(folder: string, entries: readonly (PublishedEntry | null)[]): ReadonlySet<string> {
  const roots = entries.flatMap((entry) => (entry === null ? [] : [posix.normalize(entry.types)]));
  // The benchmarks stage the package without declarations.
  const reached = new Set(roots.filter((path) => existsSync(join(folder, path))));
  for (const path of reached)
    for (const [, name] of readFileSync(join(folder, path), 'utf8').matchAll(RELATIVE_SPECIFIER))
      if (name !== undefined) reached.add(posix.join(posix.dirname(path), `${name}.d.ts`));
  return reached;
}

/** Returns the facade's manifest, with the dependencies and peer dependencies of all packages. */
export function standaloneManifest(
  packages: readonly Package[],
): Pick<PublishedManifest, 'exports'> & Record<string, unknown> {
  const facade = publishManifest((packages.find(({ id }) => id === FACADE) as Package).manifest);
  return {
    ...facade,
    files: [...(facade.files ?? []), 'lib', 'manual'],
    dependencies: merged(packages, 'dependencies'),
    peerDependencies: merged(packages, 'peerDependencies'),
    peerDependenciesMeta: merged(packages, 'peerDependenciesMeta'),
  };
}

/** Returns the packages with these ids, and the packages that they depend on, directly or not. */
export function withDependencies(ids: readonly string[], packages: readonly Package[]): Package[] {
  const needed = new Set(packages.filter(({ id }) => ids.includes(id)));
  for (const { manifest } of needed)
    for (const other of packages) if (manifest.dependencies?.[other.manifest.name]) needed.add(other);
  return [...needed];
}

/** Merges a field of all manifests, leaving out Troupe's own packages. */
export function merged(packages: readonly Package[], field: string): Record<string, unknown> {
  const own = new Set(packages.map(({ manifest }) => manifest.name));
  const entries = packages.flatMap(({ manifest }) => Object.entries(Reflect.get(manifest, field) ?? {}));
  return Object.fromEntries(entries.filter(([name]) => !own.has(name)).sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Matches a module specifier, or a line of a docstring, whose examples must stay as they are. */
const SPECIFIER = /^\s*\*.*|(?<=\b(?:from|import|module)\s*\(?\s*["'])(@troupe\/[\w-]+)([\w/-]*)(?=["'])/gm;

const RELATIVE_SPECIFIER = /^\s*\*.*|\b(?:from|import|module)\s*\(?\s*["'](\.[^"']+)\.js["']/gm;

/** Replaces the `@troupe/*` specifiers in the file at `path` with relative paths. */
export function linkImports(packages: readonly Package[], path: string, text: string): string {
  return text.replace(SPECIFIER, (match, name: string | undefined, subpath: string) => {
    if (name === undefined) return match;
    const pack = packages.find(({ manifest }) => manifest.name === name);
    const source = pack?.manifest.exports?.[`.${subpath}`];
    if (pack === undefined || typeof source !== 'string')
      throw new Error(`${path} imports ${match}, which no package exports.`);
    const target = posix.relative(posix.dirname(path), posix.join(folderOf(pack), builtPath(source, '.js')));
    return target.startsWith('../') ? target : `./${target}`;
  });
}

const writeJson = (path: string, value: object): void => writeFileSync(path, `${JSON.stringify(value, null, 2)}\n`);

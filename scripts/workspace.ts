import { existsSync, globSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative, sep } from 'node:path';

/** The repository's root, and the root of every check unless a test gives another one. */
export const ROOT = join(import.meta.dirname, '..');

export interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly private?: boolean;
  readonly description?: string;
  readonly license?: string;
  readonly type?: string;
  readonly engines?: Readonly<Record<string, string>>;
  readonly exports?: Readonly<Record<string, string | null>>;
  readonly bin?: Readonly<Record<string, string>>;
  readonly files?: readonly string[];
  readonly scripts?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
}

export interface SourceFile {
  /** Relative to the repository's root, with forward slashes. */
  readonly path: string;
  readonly text: string;
}

export interface Package {
  /** The name of its folder, which is also the package's name in the layer list. */
  readonly id: string;
  /** Relative to the repository's root, such as `packages/protocols/raft`. */
  readonly folder: string;
  readonly manifest: Manifest;
  /** Names of the folders that its tsconfig.json refers to. */
  readonly references: readonly string[];
  readonly sources: readonly SourceFile[];
}

/** The folder of each package, by its id. */
export type PackageFolders = ReadonlyMap<string, string>;

/** A private workspace directory that uses the packages and is not published. */
export interface Member {
  readonly folder: string;
  readonly manifest: Manifest;
  readonly sources: readonly SourceFile[];
}

export function readMember(folder: string, root: string = ROOT): Member {
  return { folder, manifest: readJson(join(root, folder, 'package.json')), sources: readSources(folder, root) };
}

export function readPackages(root: string = ROOT): Package[] {
  return [...readPackageFolders(root)].map(([id, folder]) => readPackage(root, id, folder));
}

/** Returns the folders sorted by id. The facade, `compose` and every package up to release 0.5 are in no group. */
export function readPackageFolders(root: string = ROOT): PackageFolders {
  const folders = globSync('packages/{*,*/*}/package.json', { cwd: root }).map((path) => dirname(path));
  const entries = folders.map((folder): [string, string] => [basename(folder), folder.split(sep).join('/')]);
  return new Map(entries.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Splits the path of a package's source file into the package's id and the path below `src/`. */
export function splitSourcePath(path: string): { readonly id: string; readonly module: string } | undefined {
  const [, id, module = ''] = /^packages\/(?:[^/]+\/)??([^/]+)\/src\/(.*)/.exec(path) ?? [];
  return id === undefined ? undefined : { id, module };
}

export function readSources(folder: string, root: string = ROOT): SourceFile[] {
  if (!existsSync(join(root, folder))) return [];
  return readdirSync(join(root, folder), { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile() && /\.[cm]?[jt]s$/.test(entry.name))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)).split(sep).join('/'))
    .filter((path) => !/(^|\/)(node_modules|dist)\//.test(path))
    .sort()
    .map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }));
}

/** Whether a file is a test, fixture or injected bug. These are exempt from purity rules and are never published. */
export function isTestMaterial(path: string): boolean {
  return /\.(test|bench|fixture|bug)\.[^/]*$/.test(path) || /(^|\/)(fixtures|bugs|__snapshots__)\//.test(path);
}

function readPackage(root: string, id: string, folder: string): Package {
  return {
    id,
    folder,
    manifest: readJson(join(root, folder, 'package.json')),
    references: readReferences(join(root, folder, 'tsconfig.json')),
    sources: readSources(`${folder}/src`, root),
  };
}

export function readReferences(path: string): string[] {
  if (!existsSync(path)) return [];
  const { references = [] } = readJson<{ references?: { path: string }[] }>(path);
  return references.map((reference) => basename(reference.path));
}

export function readJson<T>(path: string): T {
  return JSON.parse(readFileSync(path, 'utf8')) as T;
}

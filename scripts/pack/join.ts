/**
 * Bundles the modules of a package into as few files as its entry points allow. Every thread loads the runtime again,
 * and the services that it hosts. Resolving hundreds of modules would take longer than the rest of a node's startup.
 *
 * Each module ends up in exactly one file, so entry points share its state. A module that uses `import.meta` keeps its
 * URL and has a file at that URL, because snapshots and other processes name a definition by it.
 */
import { basename, dirname, join, posix, relative, sep } from 'node:path';
import { type CodeSplittingGroup, type OutputChunk, rolldown } from 'rolldown';
import { parseSync } from 'rolldown/utils';
import { isTestMaterial, type Package } from '../workspace.ts';
import { constantBindings } from './constant-bindings.ts';
import { builtPath } from './publish-manifest.ts';

/** The packages that every thread of a system loads. */
export const RUNTIME: ReadonlySet<string> = new Set(['protocol', 'clocks', 'codec', 'hash-ring', 'actors', 'threads']);

/** The services, and the packages that they are built on. */
const SERVICES: readonly string[] = [
  ...['storage', 'service-kit', 'state-machine', 'quorum', 'replication', 'cluster', 'nats', 'postgres'],
  ...['raft', 'pbft', 'dht', 'snapshot', 'membership', 'broadcast', 'paxos', 'lock', 'commit', 'compose', 'ids'],
  ...['saga', 'cache', 'entity', 'queue', 'workflow', 'durable'],
];

/** The packages that are published as bundles. The others are tools and adapters, which few threads load. */
export const JOINED: ReadonlySet<string> = new Set([...RUNTIME, ...SERVICES]);

export interface BuiltFile {
  /** Relative to the package. */
  readonly path: string;
  readonly text: string;
}

const LOADED_BY_URL = /new URL\('(\.[^']+\.ts)', import\.meta\.url\)/g;
/** The same call in the bundler's output. */
const BUNDLED_URL = /new URL\("(\.[^"]+\.ts)", import\.meta\.url\)/g;

/** Returns the bundled modules of a package. Modules that are loaded by URL keep their paths. */
export async function joinModules({ id, folder, manifest, sources }: Package, root: string): Promise<BuiltFile[]> {
  const exported = Object.values(manifest.exports ?? {}).filter((source) => source !== null);
  const loaded = sources
    .filter(({ path }) => !isTestMaterial(path))
    .flatMap(({ path, text }) =>
      [...withOwnUrl(path, text).matchAll(LOADED_BY_URL)].map(
        ([, name]) => `./${relative(folder, join(dirname(path), name as string))}`,
      ),
    );
  const entries = [...exported, ...loaded].map((source) => [
    builtPath(source, '').slice('./dist/'.length),
    join(root, folder, source),
  ]);
  const main = join(root, folder, 'src/index.ts');
  const bundle = await rolldown({
    cwd: root,
    input: Object.fromEntries(entries),
    platform: 'node',
    // As in tsconfig.json. Some of the users' tools cannot parse `using`.
    transform: { target: 'es2024' },
    plugins: [
      {
        name: 'urls',
        transform: {
          // The bundler's own helpers are JavaScript.
          filter: { id: /\.ts$/ },
          handler: (code, path) => ({
            code: withUrlsFrom(dirname(main), path, withOwnUrl(path, code)),
            map: null,
            // An entry point registers the same definitions as its source does.
            ...(!RUNTIME.has(id) && { moduleSideEffects: true }),
          }),
        },
      },
    ],
    external: (name) => !/^([./]|@oxc-project\/runtime\/)/.test(name),
  });
  const { output } = await bundle.generate({
    dir: join(root, folder, 'dist'),
    format: 'esm',
    // Error messages contain class names.
    keepNames: true,
    comments: { legal: true, annotation: true, jsdoc: false },
    // The default puts modules in one file if the same entries import them, so a core never loads its service.
    ...(RUNTIME.has(id) && { codeSplitting: { groups: runtimeGroups(main, entries.length) } }),
  });
  await bundle.close();
  checkAcyclic(
    id,
    output.filter((file) => file.type === 'chunk'),
  );
  return output.map((file) => ({
    path: `dist/${file.fileName}`,
    text: file.type === 'chunk' ? asciiOnly(constantBindings(file.fileName, withUrlsOf(file))) : String(file.source),
  }));
}

function runtimeGroups(main: string, entries: number): CodeSplittingGroup[] {
  return [
    // A worker would import the main entry's code later anyway.
    ...(entries > 1 ? [{ name: 'shared', test: (path: string) => path === main }] : []),
    { name: 'shared', minShareCount: 2 },
  ];
}

/** `constantBindings` copies each import, which fails if the other file has not been evaluated yet. */
function checkAcyclic(id: string, chunks: readonly OutputChunk[]): void {
  const imports = new Map(chunks.map((chunk) => [chunk.fileName, chunk.imports]));
  for (const [file, direct] of imports) {
    const reached = new Set(direct);
    for (const other of reached) for (const next of imports.get(other) ?? []) reached.add(next);
    if (reached.has(file)) throw new Error(`Cannot bundle ${id}: ${file} is part of an import cycle.`);
  }
}

/** Replaces `import.meta` with an object that has the module's own URL, in whichever file its code ends up. */
function withOwnUrl(path: string, code: string): string {
  if (!code.includes('import.meta')) return code;
  const calls = [...code.matchAll(LOADED_BY_URL)];
  const uses = parseSync(path, code).module.importMetas.filter(
    ({ start }) => !calls.some(({ index, 0: call }) => index < start && start < index + call.length),
  );
  if (uses.length === 0) return code;
  const replaced = uses.reduceRight((text, { start, end }) => `${text.slice(0, start)}ownMeta${text.slice(end)}`, code);
  // With `dirname`, the module may be evaluated again. See `reserveName`.
  return `const ownMeta = { url: new URL('./${basename(path)}', import.meta.url).href, dirname: undefined };${replaced}`;
}

/** Makes the URLs in a bundled file, which are relative to the package's root folder, relative to that file. */
function withUrlsOf({ fileName, code }: OutputChunk): string {
  return code.replace(BUNDLED_URL, (call, name: string) => {
    const path = posix.relative(posix.dirname(fileName), name);
    return call.replace(name, path.startsWith('../') ? path : `./${path}`);
  });
}

/** Makes a module's URLs relative to the package's root folder. */
function withUrlsFrom(root: string, path: string, code: string): string {
  const fromRoot = (name: string): string => `./${relative(root, join(dirname(path), name)).replaceAll(sep, '/')}`;
  return code.replace(LOADED_BY_URL, (call, name: string) => call.replace(name, fromRoot(name)));
}

/**
 * Escapes non-ASCII characters. One such character makes every thread decode the whole file
 * to two bytes per character. A raw template literal would keep the escape, so it must contain only ASCII.
 */
export function asciiOnly(code: string): string {
  return code.replace(/[\u0080-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

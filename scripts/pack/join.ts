/**
 * Bundles the modules of a package into as few files as its entry points allow. Every thread loads the runtime again,
 * and resolving two hundred modules would take longer than the rest of a node's startup.
 */
import { dirname, join, relative, sep } from 'node:path';
import { rolldown } from 'rolldown';
import { isTestMaterial, type Package } from '../workspace.ts';
import { constantBindings } from './constant-bindings.ts';
import { builtPath } from './publish-manifest.ts';

/** The packages that every thread of a system loads. */
export const RUNTIME: ReadonlySet<string> = new Set(['protocol', 'clocks', 'codec', 'hash-ring', 'actors', 'threads']);

export interface BuiltFile {
  /** Relative to the package. */
  readonly path: string;
  readonly text: string;
}

const LOADED_BY_URL = /new URL\('(\.[^']+\.ts)', import\.meta\.url\)/g;

/** Returns the bundled modules of a package. Modules that are loaded by URL keep their paths. */
export async function joinModules({ id, manifest, sources }: Package, root: string): Promise<BuiltFile[]> {
  const folder = `packages/${id}`;
  const exported = Object.values(manifest.exports ?? {}).filter((source) => source !== null);
  const loaded = sources
    .filter(({ path }) => !isTestMaterial(path))
    .flatMap(({ path, text }) =>
      [...text.matchAll(LOADED_BY_URL)].map(([, name]) => `./${relative(folder, join(dirname(path), name as string))}`),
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
    plugins: [
      { name: 'urls', transform: (code, path) => ({ code: withUrlsFrom(dirname(main), path, code), map: null }) },
    ],
    external: (name) => !/^[./]/.test(name),
  });
  const { output } = await bundle.generate({
    dir: join(root, folder, 'dist'),
    format: 'esm',
    // Error messages contain class names.
    keepNames: true,
    comments: { legal: true, annotation: true, jsdoc: false },
    codeSplitting: {
      groups: [
        // A worker would import the main entry's code later anyway.
        ...(entries.length > 1 ? [{ name: 'shared', test: (path: string) => path === main }] : []),
        { name: 'shared', minShareCount: 2 },
      ],
    },
  });
  await bundle.close();
  return output.map((file) => ({
    path: `dist/${file.fileName}`,
    text: file.type === 'chunk' ? asciiOnly(constantBindings(file.fileName, file.code)) : String(file.source),
  }));
}

/** Makes a module's URLs relative to the package's root folder, where the chunk with its code is. */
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

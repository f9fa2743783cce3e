import type { Manifest } from '../workspace.ts';

export interface PublishedEntry {
  readonly types: string;
  readonly default: string;
}

export interface PublishedManifest extends Omit<Manifest, 'exports' | 'scripts' | 'devDependencies' | 'private'> {
  readonly exports: Readonly<Record<string, PublishedEntry | null>>;
  /** For TypeScript 5 with `module: commonjs`, which ignores `exports`. */
  readonly types: string;
  readonly typesVersions: { readonly '*': Readonly<Record<string, readonly string[]>> };
  readonly publishConfig: { readonly access: 'public' };
}

/**
 * Returns the manifest to publish: entry points name built files, and development fields are removed. The rewrite is
 * needed because npm does not apply `publishConfig.exports` when it packs.
 */
export function publishManifest(manifest: Manifest): PublishedManifest {
  const { scripts: _scripts, devDependencies: _tools, private: _private, exports, bin, ...rest } = manifest;
  const entries = Object.entries(exports ?? {}).map(([name, source]) => [name, source && publishEntry(source)]);
  const programs = Object.entries(bin ?? {}).map(([name, source]) => [name, builtPath(source, '.js')]);
  const subpaths = Object.entries(exports ?? {}).flatMap(([name, source]) =>
    name === '.' || source === null ? [] : [[name.slice('./'.length), [builtPath(source, '.d.ts')]]],
  );
  return {
    ...rest,
    engines: { node: '>=26' },
    exports: Object.fromEntries(entries),
    types: './dist/index.d.ts',
    typesVersions: { '*': Object.fromEntries(subpaths) },
    ...(bin === undefined ? {} : { bin: Object.fromEntries(programs) }),
    publishConfig: { access: 'public' },
  };
}

/** `./src/a/b.ts` as its built counterpart below `./dist/`. */
export function builtPath(source: string, extension: string): string {
  const match = /^(\.\/|packages\/.+?\/)src\/(.+)\.ts$/.exec(source);
  if (match === null)
    throw new Error(`Expected a module src/….ts, got ${source}: entries are sources in the workspace.`);
  return `${match[1]}dist/${match[2]}${extension}`;
}

function publishEntry(source: string): PublishedEntry {
  return { types: builtPath(source, '.d.ts'), default: builtPath(source, '.js') };
}

/** Adds the threads bundle to a webpack compilation as one more entry, and emits the stubs. */
import { promisify } from 'node:util';
import type { UnpluginOptions, WebpackCompiler } from 'unplugin';
import { rewrite } from './rewrite.ts';
import {
  outputPath,
  registrationCode,
  resolverCode,
  stubCode,
  THREADS_BUNDLE,
  ThreadModules,
} from './thread-modules.ts';

type Compilation = ReturnType<WebpackCompiler['newCompilation']>;

const CHUNK_URL = '__webpack_base_uri__';
/** A module's thread modules are listed in its `buildInfo`, which webpack caches instead of transforming it again. */
const LISTED = 'troupeThreadModules';

export function webpackHooks(compiler: WebpackCompiler): Partial<UnpluginOptions> {
  return {
    transform(code, file) {
      const native = this.getNativeBuildContext?.();
      const info = native?.framework === 'webpack' ? native.loaderContext?._module?.buildInfo : undefined;
      if (info === undefined) return undefined;
      const add = (source: string): string => {
        info[LISTED] = [...(info[LISTED] ?? []), source];
        return outputPath(source, compiler.context);
      };
      const watch = (source: string): void => this.addWatchFile(source);
      return rewrite(code, file, { chunkUrl: CHUNK_URL, usesStubs: true, add, watch });
    },
    webpack() {
      compiler.hooks.finishMake.tapPromise('troupe', addThreads);
    },
  };
}

async function addThreads(compilation: Compilation): Promise<void> {
  const { context, webpack } = compilation.compiler;
  const bundle = `${THREADS_BUNDLE}.${compilation.outputOptions.module === true ? 'mjs' : 'cjs'}`;
  const entry = { name: THREADS_BUNDLE, filename: bundle };
  const addEntry = promisify(compilation.addEntry.bind(compilation));
  const modules = new ThreadModules(context);
  // A worker entry point may refer to further thread modules.
  for (;;) {
    const done = modules.sources.size;
    for (const { buildInfo } of compilation.modules)
      for (const source of buildInfo?.[LISTED] ?? []) modules.add(source);
    const added = [...modules.sources].slice(done).sort();
    if (added.length === 0) return;
    const code = [resolverCode(CHUNK_URL), ...added.map(([path, source]) => registrationCode(path, source))];
    const request = `data:text/javascript;base64,${Buffer.from(code.join('\n')).toString('base64')}`;
    await addEntry(context, webpack.EntryPlugin.createDependency(request, entry), entry);
    for (const [path] of added) compilation.emitAsset(path, new webpack.sources.RawSource(stubCode(path, bundle)));
  }
}

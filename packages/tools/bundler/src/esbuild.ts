/** Builds the threads bundle and the stubs after esbuild has built the program. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { UnpluginOptions } from 'unplugin';
import { bundleError } from './errors.ts';
import { rewrite } from './rewrite.ts';
import { registrationCode, resolverCode, stubCode, THREADS_BUNDLE, ThreadModules } from './thread-modules.ts';

type PluginBuild = Parameters<NonNullable<NonNullable<UnpluginOptions['esbuild']>['setup']>>[0];
type Options = PluginBuild['initialOptions'];
type OutputFiles = NonNullable<Awaited<ReturnType<PluginBuild['esbuild']['build']>>['outputFiles']>;

/** The CommonJS dependencies in an ES module bundle need `require` for built-in modules. */
const REQUIRE = "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);";
/** It is a banner because `import.meta` in a CommonJS dependency would make esbuild treat that as an ES module. */
const CHUNK_URL = 'const $troupeChunk = import.meta.url;';

export function esbuildHooks(): Partial<UnpluginOptions> {
  let options: Options;
  let modules: ThreadModules;
  return {
    transform(code, file) {
      if (options.bundle !== true) return undefined;
      return rewrite(code, file, {
        chunkUrl: chunkUrl(options),
        usesStubs: true,
        add: (source) => modules.add(source),
      });
    },
    esbuild: {
      onLoadFilter: /\.[cm]?[jt]sx?$/,
      setup(build) {
        // The threads bundle is built with this plugin too.
        if (build.initialOptions.stdin?.sourcefile === THREADS_BUNDLE) return;
        options = build.initialOptions;
        if (options.format === 'esm' && options.bundle === true) addBanner(options);
        build.onStart(() => {
          modules = new ThreadModules(options.absWorkingDir ?? process.cwd());
        });
        build.onEnd(async ({ errors, outputFiles }) => {
          if (errors.length > 0 || modules.sources.size === 0) return;
          const files = await buildThreads(build, modules);
          if (options.write === false) outputFiles?.push(...files);
          else for (const file of files) write(file);
        });
      },
    },
  };
}

const chunkUrl = ({ format }: Options): string =>
  format === 'esm' ? '$troupeChunk' : "process.getBuiltinModule('node:url').pathToFileURL(__filename)";

function addBanner(options: Options): void {
  const own = options.banner?.['js'] ?? '';
  const lines = [own, /\brequire\b/.test(own) ? '' : REQUIRE, own.includes(CHUNK_URL) ? '' : CHUNK_URL];
  options.banner = { ...options.banner, js: lines.filter((line) => line !== '').join('\n') };
}

async function buildThreads(
  { esbuild, initialOptions }: PluginBuild,
  { sources }: ThreadModules,
): Promise<OutputFiles> {
  const { entryPoints: _entries, entryNames: _names, outdir, outfile, plugins = [], ...shared } = initialOptions;
  const root = shared.absWorkingDir ?? process.cwd();
  const output = outdir ?? (outfile && dirname(outfile));
  if (output === undefined) throw bundleError('Threads need output files of their own. Set outdir or outfile.');
  const folder = resolve(root, output);
  const bundle = `${THREADS_BUNDLE}.${shared.format === 'esm' ? 'mjs' : 'cjs'}`;
  for (;;) {
    const known = [...sources];
    const code = [resolverCode(chunkUrl(shared)), ...known.map(([path, source]) => registrationCode(path, source))];
    const { outputFiles } = await esbuild.build({
      ...shared,
      stdin: { contents: code.join('\n'), resolveDir: root, sourcefile: THREADS_BUNDLE },
      outfile: join(folder, bundle),
      splitting: false,
      write: false,
      // Other plugins resolve and load files again, but must not clean the output or restart the program again.
      plugins: plugins.map(({ name, setup }) => ({
        name,
        setup: (build) => setup({ ...build, onStart: () => {}, onEnd: () => {} }),
      })),
    });
    // A worker entry point may refer to further thread modules.
    if (sources.size > known.length) continue;
    const stubs = known.map(([path]) => {
      const text = stubCode(path, bundle);
      return { path: join(folder, path), text, contents: Buffer.from(text), hash: '' };
    });
    return [...outputFiles, ...stubs];
  }
}

function write({ path, contents }: OutputFiles[number]): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, contents);
}

/** The bundler plugin. `thread-modules.ts` describes its output. */
import { createUnplugin } from 'unplugin';
import { esbuildHooks } from './esbuild.ts';
import { viteHooks } from './vite.ts';
import { webpackHooks } from './webpack.ts';

/** Creates the plugin for each bundler. The types are structural, so the other bundlers need not be installed. */
export interface TroupePlugin {
  /** Returns a plugin for one esbuild build with `bundle: true` and `platform: 'node'`. */
  esbuild(): { name: string; setup(build: unknown): void | Promise<void> };
  /** Returns a plugin for Vite's SSR builds. It does nothing in the dev server and in client builds. */
  vite(): { name: string };
  /** Returns a plugin for webpack 5 with `target: 'node'`. */
  webpack(): { apply(compiler: unknown): void };
}

/**
 * Keeps actors, tasks and Troupe's worker threads working in a bundle. The plugin writes the modules that threads load
 * to the output directory, so deploy that whole directory.
 *
 * @example
 * ```ts
 * import { build } from 'esbuild';
 * import { troupePlugin } from 'troupe/bundler';
 *
 * await build({
 *   entryPoints: ['main.ts'],
 *   bundle: true,
 *   platform: 'node',
 *   format: 'esm',
 *   outdir: 'dist',
 *   plugins: [troupePlugin.esbuild()],
 * });
 * ```
 */
export const troupePlugin: TroupePlugin = createUnplugin<undefined, false>((_options, meta) => {
  // Running last leaves other plugins and loaders to compile the source first.
  const shared = { name: 'troupe', enforce: 'post' } as const;
  if (meta.framework === 'esbuild') return { ...shared, ...esbuildHooks() };
  return { ...shared, ...(meta.framework === 'webpack' ? webpackHooks(meta.webpack.compiler) : viteHooks()) };
});

/** Emits every thread module as an entry chunk of a Vite build. */
import type { UnpluginOptions } from 'unplugin';
import { bundleError } from './errors.ts';
import { rewrite } from './rewrite.ts';
import { ThreadModules } from './thread-modules.ts';

export function viteHooks(): Partial<UnpluginOptions> {
  let root: string;
  let modules: ThreadModules;
  return {
    vite: {
      // The dev server does not bundle, so modules keep their own URLs.
      apply: 'build',
      applyToEnvironment: ({ config }) => config.consumer === 'server',
      configResolved(config) {
        root = config.root;
      },
      buildStart() {
        modules = new ThreadModules(root);
      },
      transform(source, file) {
        if (!/^[^\0].*\.[cm]?[jt]sx?$/.test(file)) return undefined;
        const add = (id: string): string => {
          const { size } = modules.sources;
          const fileName = modules.add(id);
          if (modules.sources.size > size) this.emitFile({ type: 'chunk', id, fileName, preserveSignature: 'strict' });
          return fileName;
        };
        const watch = (id: string): void => this.addWatchFile(id);
        const code = rewrite(source, file, { chunkUrl: '$troupeChunk', usesStubs: false, add, watch });
        return code === undefined ? undefined : { code, map: null };
      },
      renderStart({ format }) {
        if (format !== 'es' && modules.sources.size > 0)
          throw bundleError(`Cannot emit thread modules in the format '${format}'. Set the output format to 'es'.`);
      },
      // `import.meta` is not allowed in the CommonJS dependencies that need the URL.
      intro: 'const $troupeChunk = import.meta.url;',
    },
  };
}

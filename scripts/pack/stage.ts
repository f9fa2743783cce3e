/**
 * Lays out what a package publishes: its rewritten manifest, README, licence, and the built counterpart of every module
 * that ships; those of the runtime and the services are joined. It starts from the sources, so that neither test material nor what an older
 * build left gets in.
 */
import { copyFileSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { copyManual, listManual, relink, withoutGroup } from '../manual/copy.ts';
import { readModuleFacts } from '../verify/module-facts.ts';
import { isTestMaterial, type Package, ROOT } from '../workspace.ts';
import { JOINED, joinModules } from './join.ts';
import { builtPath, publishManifest } from './publish-manifest.ts';

/** This module builds the inspector's page. What ships is its result. */
const PAGE_ASSETS = 'packages/tools/inspector/src/page-assets.ts';

/** Stages a package below `folder`, and returns the paths of its files there. */
export async function stage(pack: Package, folder: string, root: string = ROOT): Promise<string[]> {
  const source = join(root, pack.folder);
  rmSync(folder, { recursive: true, force: true });
  const written: string[] = [];
  const write = (path: string, text: string | Buffer) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
    written.push(path);
  };
  // The facade ships the manual, so that the links in its README work without the repository.
  const manual = new Map(
    pack.id === 'troupe' ? listManual(root).map((path) => [path, `manual/${withoutGroup(path)}`]) : [],
  );
  for (const { path, text } of copyManual(manual, root)) write(path, text);
  const manifest = publishManifest(pack.manifest);
  const templates = existsSync(join(source, 'templates')) ? ['templates'] : [];
  const files = [...(manifest.files ?? []), ...templates, ...(manual.size === 0 ? [] : ['manual'])];
  write('package.json', `${JSON.stringify({ ...manifest, files }, null, 2)}\n`);
  const readme = { path: `${pack.folder}/README.md`, text: readFileSync(join(source, 'README.md'), 'utf8') };
  // npm resolves relative links against the repository, if the manifest names one.
  const keepsLinks = manual.size === 0 && 'repository' in pack.manifest;
  write('README.md', keepsLinks ? readme.text : relink(readme, 'README.md', manual));
  copyFileSync(join(root, 'LICENSE'), join(folder, 'LICENSE'));
  // Rules for users' linters and the templates of `troupe init` ship as they are.
  for (const path of globSync(['lint/*', 'templates/*/*'], { cwd: source }))
    write(path.replaceAll(sep, '/'), readFileSync(join(source, path)));
  const isJoined = JOINED.has(pack.id);
  const joined = isJoined ? await joinModules(pack, root) : [];
  for (const { path, text } of joined) write(path, finish(path, text));
  for (const { path } of pack.sources.filter((module) => !isTestMaterial(module.path))) {
    // What declares other people's modules to our compiler is built into nothing.
    if (path.endsWith('.d.ts')) continue;
    for (const extension of isJoined ? ['.d.ts'] : ['.js', '.d.ts']) {
      const built = builtPath(path, extension).slice(`${pack.folder}/`.length);
      if (!existsSync(join(source, built)))
        throw new Error(`Expected ${built} of ${path}, got nothing: npm run build.`);
      if (path === PAGE_ASSETS && extension !== '.d.ts') continue;
      write(built, finish(built, readFileSync(join(source, built), 'utf8')));
    }
  }
  if (pack.sources.some(({ path }) => path === PAGE_ASSETS)) {
    const { loadPage } = await import(pathToFileURL(join(root, PAGE_ASSETS)).href);
    write('dist/page-assets.js', `export const loadPage = async () => (${JSON.stringify(await loadPage())});\n`);
  }
  return [...written, 'LICENSE'];
}

/**
 * The compiler leaves `.ts` in declarations and in `new URL('./worker.ts', import.meta.url)`: here they become `.js`.
 * Source maps would more than double the size, so they do not ship. Stack traces lead to the compiled modules instead,
 * which keep their names and comments.
 */
export function finish(path: string, text: string): string {
  let finished = text.replace(/^\/\/# sourceMappingURL=.*\.map\s*$/m, '');
  for (const { what } of readModuleFacts(path, text).imports) {
    if (!/^\.{1,2}\/.*\.ts$/.test(what)) continue;
    for (const quote of ["'", '"', '`']) {
      finished = finished.replaceAll(`${quote}${what}${quote}`, `${quote}${what.replace(/\.ts$/, '.js')}${quote}`);
    }
  }
  return finished;
}

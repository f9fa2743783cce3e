/**
 * `npm run docs`: builds the manual and the API reference as a static site in `dist/site/html`.
 *
 * TypeDoc needs TypeScript 5, so it and VitePress are not dependencies of the workspace. They are installed into
 * `dist/site` from the manifest and lock file in this folder.
 */
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { copyManual, listManual } from '../manual/copy.ts';
import { runTool } from '../run-tool.ts';
import { entriesOf } from '../verify/export-reader.ts';
import { ROOT, readPackages } from '../workspace.ts';
import { pagePathOf, siteConfig } from './config.ts';
import { moduleComment } from './introductions.ts';

const USAGE = `Usage: npm run docs [-- --serve]

Builds the documentation site in dist/site/html.

  --serve  Then serve it at http://127.0.0.1:4173.`;

const SITE = join(ROOT, 'dist', 'site');

const { serve, help } = readArguments();
if (help) {
  console.log(USAGE);
  process.exit(0);
}

await installTools();
for (const folder of ['pages', 'types', 'html']) rmSync(join(SITE, folder), { recursive: true, force: true });
const entryPoints = await generateApiReference();
for (const { path, text } of copyManual(new Map(listManual().map((path) => [path, pagePathOf(path)])))) {
  // The site renders no HTML, so it would show comments as text.
  write(`pages/${path}`, typeof text === 'string' ? text.replace(/^<!--.*-->$/gm, '') : text);
}
write('pages/.vitepress/config.mjs', siteConfig(readFileSync(join(ROOT, 'docs/README.md'), 'utf8'), entryPoints));
await step('Building the site', ['node', tool('vitepress'), 'build', 'pages']);
console.log('The site is in dist/site/html.');
if (serve) await step('Serving', ['node', tool('vite'), 'preview', '--outDir', 'html', '--host', '127.0.0.1']);

function readArguments() {
  try {
    return parseArgs({ options: { serve: { type: 'boolean' }, help: { type: 'boolean' } } }).values;
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`);
    process.exit(2);
  }
}

async function installTools(): Promise<void> {
  const lock = readFileSync(join(import.meta.dirname, 'package-lock.json'), 'utf8');
  const installed = join(SITE, 'node_modules', '.installed-lock');
  if (existsSync(installed) && readFileSync(installed, 'utf8') === lock) return;
  write('package-lock.json', lock);
  copyFileSync(join(import.meta.dirname, 'package.json'), join(SITE, 'package.json'));
  await step('Installing VitePress and TypeDoc', ['npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund']);
  writeFileSync(installed, lock);
}

/** Writes one page per entry point of `troupe` to `pages/api`, and returns their names. */
async function generateApiReference(): Promise<string[]> {
  const entries = readPackages().flatMap(entriesOf);
  const published = entries.filter(([specifier]) => !specifier.startsWith('@'));
  const declarationOf = (source: string) => `./types/${source.replace(/\.ts$/, '.d.ts')}`;

  const emit = { noEmit: false, declaration: true, emitDeclarationOnly: true, noCheck: true };
  writeJson('tsconfig.emit.json', {
    extends: '../../tsconfig.check.json',
    compilerOptions: { ...emit, rootDir: '../..', outDir: 'types' },
    include: published.map(([, source]) => `../../${source}`),
    exclude: [],
  });
  await step('Emitting declarations', ['tsc', '-p', 'tsconfig.emit.json']);

  const paths = Object.fromEntries(entries.map(([specifier, source]) => [specifier, [declarationOf(source)]]));
  writeJson('tsconfig.json', {
    compilerOptions: { target: 'esnext', module: 'nodenext', types: ['node'], strict: true, skipLibCheck: true, paths },
    files: published.map(([, source]) => declarationOf(source)),
  });
  const pages = published.map(([specifier, source]) => {
    const text = readFileSync(join(SITE, declarationOf(source)), 'utf8');
    write(declarationOf(source), `${moduleComment(specifier)}\n${text}`);
    return specifier;
  });
  writeJson('typedoc.json', {
    extends: ['../../scripts/site/typedoc.json'],
    entryPoints: published.map(([, source]) => declarationOf(source)),
    tsconfig: 'tsconfig.json',
    out: 'pages/api',
  });
  await step('Generating the API reference', ['node', tool('typedoc'), '--plugin', 'typedoc-plugin-markdown']);
  return pages;
}

async function step(title: string, command: readonly [string, ...string[]]): Promise<void> {
  console.log(`${title}...`);
  if (await runTool(command, SITE)) return;
  console.error(`${title} failed.`);
  process.exit(1);
}

function tool(name: string): string {
  return join(SITE, 'node_modules', '.bin', name);
}

function writeJson(path: string, value: unknown): void {
  write(path, JSON.stringify(value, null, 2));
}

function write(path: string, text: string | Buffer): void {
  mkdirSync(dirname(join(SITE, path)), { recursive: true });
  writeFileSync(join(SITE, path), text);
}

/** Bundles the page with Preact and uPlot. This module does not ship: see `../src/page-assets.ts`. */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { build } from 'rolldown';
import type { PageAssets } from '../src/page-assets.ts';

const HERE = import.meta.dirname;
const STYLES = ['theme.css', 'layout.css', 'parts.css', 'views.css'];

export async function buildPage(): Promise<PageAssets> {
  const { output } = await build({
    input: join(HERE, 'main.tsx'),
    platform: 'browser',
    write: false,
    output: { format: 'esm', minify: true },
  });
  const licences = ['preact', 'uplot'].map((name) => `/*! ${name}\n${readPackageFile(name, 'LICENSE')}*/\n`);
  const script = licences.join('') + output[0].code;
  if (/<\/script|<!--/i.test(script)) throw new Error('The script of the page cannot be inlined in HTML.');
  const styles = STYLES.map((name) => readFileSync(join(HERE, name), 'utf8'));
  const style = [readPackageFile('uplot', 'dist/uPlot.min.css'), ...styles].join('\n');
  // A browser normalizes line ends before it compares the hashes in the content security policy.
  return { script: script.replaceAll('\r\n', '\n'), style: style.replaceAll('\r\n', '\n') };
}

function readPackageFile(name: string, path: string): string {
  const manifest = createRequire(import.meta.url).resolve(`${name}/package.json`);
  return readFileSync(join(dirname(manifest), path), 'utf8');
}

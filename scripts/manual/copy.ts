/** Copies the manual out of the repository, for the documentation site and the `troupe` tarball. */
import { globSync, readFileSync } from 'node:fs';
import { join, posix, sep } from 'node:path';
import { ROOT, type SourceFile } from '../workspace.ts';
import { replaceLinks } from './markdown.ts';

const PATTERNS = [
  '*.md',
  'docs/**/*.{md,svg,png}',
  '{examples,benchmarks,packages}/README.md',
  'packages/{*,*/*}/README.md',
];

/** Maps the path of each file in the repository to its path in the copy. */
export type Layout = ReadonlyMap<string, string>;

/** Returns the paths of the manual's pages and images. */
export function listManual(root: string = ROOT): string[] {
  return globSync(PATTERNS, { cwd: root })
    .map((path) => path.split(sep).join('/'))
    .sort();
}

/** Returns the path of a page in a copy. Copies leave out the packages' groups, so that published paths are stable. */
export const withoutGroup = (path: string): string => path.replace(/^packages\/[^/]+\/(?=[^/]+\/)/, 'packages/');

/** Returns the files of a layout at their new paths, with their links adjusted. */
export function copyManual(
  layout: Layout,
  root: string = ROOT,
): { readonly path: string; readonly text: string | Buffer }[] {
  return [...layout].map(([from, path]) => {
    const bytes = readFileSync(join(root, from));
    return { path, text: from.endsWith('.md') ? relink({ path: from, text: bytes.toString() }, path, layout) : bytes };
  });
}

/** Adjusts the links of a page that moves to `to`. A link to a file outside the layout becomes its text and path. */
export function relink(page: SourceFile, to: string, layout: Layout): string {
  return replaceLinks(page.path, page.text, ({ text, path, hash }) => {
    if (path === page.path && hash !== '') return `[${text}](${hash})`;
    const target = layout.get(path) ?? layout.get(`${path}/README.md`);
    if (target !== undefined) return `[${text}](${posix.relative(posix.dirname(to), target)}${hash})`;
    const isPath = /[./]/.test(text) && path.endsWith(text);
    return isPath ? `\`${path}\`` : `${text} (\`${path}\`)`;
  });
}

/** Checks that every relative link in the Markdown leads to a committed file or folder, and to a heading in it. */

import { anchorsOf, linksOf } from '../manual/markdown.ts';
import type { SourceFile } from '../workspace.ts';
import type { Finding } from './finding.ts';

export function checkLinks(files: readonly SourceFile[]): Finding[] {
  const documents = files.filter(({ path }) => path.endsWith('.md'));
  const anchors = new Map(documents.map(({ path, text }) => [path, anchorsOf(text)]));
  const exists = (target: string) => files.some(({ path }) => path === target || path.startsWith(`${target}/`));
  return documents.flatMap(({ path, text }) =>
    linksOf(path, text).flatMap(({ path: target, hash, line }) => {
      if (!exists(target)) return [{ path, line, problem: `links to ${target}, which does not exist` }];
      const headings = anchors.get(target) ?? anchors.get(`${target}/README.md`);
      if (hash === '' || headings === undefined || headings.has(hash)) return [];
      return [{ path, line, problem: `links to ${hash}, which is not a heading of ${target}` }];
    }),
  );
}

/** Finds exports that have no docstring. */

import type { Package } from '../workspace.ts';
import { type ExportReader, entriesOf } from './export-reader.ts';
import type { Finding } from './finding.ts';

/** Reports each export of the `published` packages that has no docstring, at its declaration. */
export function checkDocstrings(reader: ExportReader, published: readonly Package[]): Finding[] {
  const exported = published.flatMap(entriesOf).flatMap(([, path]) => [...reader.exportsOf(path).values()]);
  const undocumented = exported.filter(({ isDocumented }) => !isDocumented).map((each) => each.original ?? each);
  return [...new Set(undocumented)]
    .map(({ path, line, name }) => ({ path, line, problem: `${name} is public and has no docstring` }))
    .sort((a, b) => a.path.localeCompare(b.path) || a.line - b.line);
}

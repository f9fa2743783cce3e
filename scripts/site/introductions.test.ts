import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { anchorsOf } from '../manual/markdown.ts';
import { ExportReader, entriesOf } from '../verify/export-reader.ts';
import { ROOT, readPackages } from '../workspace.ts';
import { INTRODUCTIONS } from './introductions.ts';

it('every entry point has an introduction, whose names and page exist', () => {
  const packages = readPackages();
  const reader = new ExportReader(packages);
  const entries = new Map(packages.filter(({ id }) => id === 'troupe').flatMap(entriesOf));
  expect(Object.keys(INTRODUCTIONS)).toEqual([...entries.keys()]);
  const missing = Object.entries(INTRODUCTIONS).flatMap(([specifier, [, page, names]]) => {
    const exported = reader.exportsOf(entries.get(specifier) as string);
    const unknown = names.filter((name) => !exported.has(name)).map((name) => `${name} of ${specifier}`);
    const [path, anchor] = page.split('#');
    const anchors = anchorsOf(readFileSync(join(ROOT, 'docs', `${path}.md`), 'utf8'));
    return anchor === undefined || anchors.has(`#${anchor}`) ? unknown : [...unknown, page];
  });
  expect(missing).toEqual([]);
});

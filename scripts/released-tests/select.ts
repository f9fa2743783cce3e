/** Finds the test files of a release that use only its public API. */
import { posix } from 'node:path';
import { readModuleFacts } from '../verify/module-facts.ts';
import { isTestMaterial, type SourceFile, splitSourcePath } from '../workspace.ts';

export const isShipped = (path: string): boolean => splitSourcePath(path) !== undefined && !isTestMaterial(path);

/**
 * Returns the tests that neither mock modules nor import a private one, directly or through their fixtures.
 *
 * @param entryPoints The paths of the modules that the packages export to users.
 */
export function publicTests(sources: readonly SourceFile[], entryPoints: ReadonlySet<string>): string[] {
  const importers = new Map<string, string[]>();
  const excluded = new Set<string>();
  for (const { path, text } of sources) {
    if (isShipped(path)) {
      if (!entryPoints.has(path)) excluded.add(path);
      continue;
    }
    if (/\bvi\.(mock|doMock|resetModules)\(/.test(text)) excluded.add(path);
    for (const { what } of readModuleFacts(path, text.replace(/^import type [^;]*;/gm, '')).imports) {
      if (/^@troupe\/.*\/internal$/.test(what)) excluded.add(path);
      const target = posix.join(posix.dirname(path), what);
      importers.set(target, [...(importers.get(target) ?? []), path]);
    }
  }
  for (const path of excluded) for (const importer of importers.get(path) ?? []) excluded.add(importer);
  return sources.map(({ path }) => path).filter((path) => path.endsWith('.test.ts') && !excluded.has(path));
}

/** Returns every Nth file for the share `K/N`. K counts modulo N, so a growing K rotates through all files. */
export function shareOf(files: readonly string[], share: string): string[] {
  const [, index, count] = /^(\d+)\/([1-9]\d*)$/.exec(share) ?? [];
  if (index === undefined) throw new Error(`Expected --share K/N, such as 3/10, got '${share}'.`);
  return files.filter((_, at) => at % Number(count) === Number(index) % Number(count));
}

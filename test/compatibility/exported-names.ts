import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { parseSync } from 'rolldown/utils';

/** Lists the names of the values and types that a module exports, following `export *`. */
export function exportedNames(specifier: string, importer: string): string[] {
  const path = createRequire(importer).resolve(specifier);
  const { staticExports } = parseSync(path, readFileSync(path, 'utf8')).module;
  const names = staticExports
    .flatMap((statement) => statement.entries)
    .flatMap(({ exportName, moduleRequest }) => {
      if (exportName.name !== null) return [exportName.name];
      if (moduleRequest === null) return ['default'];
      return exportedNames(moduleRequest.value, path).filter((name) => name !== 'default');
    });
  return [...new Set(names)].sort();
}

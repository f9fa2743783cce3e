/** Keeps the public API from growing by accident. Every name of a public entry point is promised once it is released. */

import { isTestMaterial, type Package, type SourceFile } from '../workspace.ts';
import { type Declaration, type ExportReader, entriesOf, isInternal } from './export-reader.ts';
import type { Finding } from './finding.ts';
import { asNode } from './syntax.ts';

const PINNED_NAMES = /^test\/compatibility\/[^/]+\/public-names\.json$/;
const TYPE_DECLARATIONS: ReadonlySet<string> = new Set(['TSInterfaceDeclaration', 'TSTypeAliasDeclaration']);
const IDENTIFIER = /[\w$]+/g;
const MARKDOWN_CODE = /```.*?```|`[^`\n]+`/gs;

type PinnedNames = Readonly<Record<string, { readonly values: readonly string[] }>>;

/**
 * Reports each public value that no release has and that no page or example uses, and each public entry point that
 * re-exports a whole `/internal` one.
 *
 * @param files All committed files.
 */
export function checkPublicApi(
  reader: ExportReader,
  packages: readonly Package[],
  files: readonly SourceFile[],
): Finding[] {
  const releases = files
    .filter(({ path }) => PINNED_NAMES.test(path))
    .map(({ text }) => JSON.parse(text) as PinnedNames);
  const used = new Set(files.flatMap((file) => userCodeOf(file).match(IDENTIFIER) ?? []));
  const sources = new Map(packages.flatMap((pack) => pack.sources.map(({ path, text }) => [path, text] as const)));
  const entries = packages.flatMap(entriesOf).filter(([specifier]) => !isInternal(specifier));
  return entries.flatMap(([specifier, path]) => {
    const released = new Set(releases.flatMap((names) => names[specifier]?.values ?? []));
    const problems = [...reader.exportsOf(path)]
      .filter(([name, declaration]) => isValue(declaration) && !released.has(name) && !used.has(name))
      .map(
        ([name]) =>
          `${name} is new in ${specifier}, and no page or example uses it: document it, or export it from /internal`,
      );
    if (/^export \* .*\/internal(\.ts)?';$/m.test(sources.get(path) ?? ''))
      problems.push(`${specifier} re-exports a whole /internal entry point: list the public names`);
    return problems.map((problem) => ({ path, problem }));
  });
}

function isValue(declaration: Declaration): boolean {
  const { statements } = declaration.original ?? declaration;
  return (
    declaration.isTypeOnly !== true &&
    statements.some((statement) => !TYPE_DECLARATIONS.has((asNode(statement['declaration']) ?? statement).type))
  );
}

/** Returns the code that a file shows to users. A word in prose or in a comment is not a use. */
function userCodeOf({ path, text }: SourceFile): string {
  if (/^(docs\/.*|(packages(\/[^/]+){1,2}\/)?README)\.md$/.test(path))
    return (text.match(MARKDOWN_CODE) ?? []).join('\n');
  const isExample = /^examples\/.*\.[jt]s$/.test(path) && !isTestMaterial(path);
  return isExample ? text.replace(/\/\*\*.*?\*\/|(?<!:)\/\/[^\n]*/gs, '') : '';
}

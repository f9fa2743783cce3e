/**
 * Builds the error reference from each package's `errors.ts`. Checks that every thrown code is listed once, and that
 * every listed code appears in a test.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { kindOfCode } from '../../packages/foundation/protocol/src/error-kind.ts';
import { isTestMaterial, type Package, ROOT, type SourceFile } from '../workspace.ts';
import type { Finding } from './finding.ts';

export const ERROR_DOCS_PATH = 'docs/errors.md';

export interface ErrorCode {
  readonly code: string;
  readonly meaning: string;
  /** The name of the package that lists it. */
  readonly listedBy: string;
  readonly path: string;
}

/** Imports the tables: exported objects whose keys all are codes. */
export async function readErrorCodes(packages: readonly Package[], root: string = ROOT): Promise<ErrorCode[]> {
  const codes: ErrorCode[] = [];
  const tables = packages.flatMap(({ manifest, sources }) =>
    sources.filter(({ path }) => path.endsWith('/errors.ts')).map(({ path }) => ({ manifest, path })),
  );
  for (const { manifest, path } of tables) {
    const module: Record<string, unknown> = await import(pathToFileURL(join(root, path)).href);
    for (const table of Object.values(module).filter(isTable)) {
      for (const [code, meaning] of Object.entries(table)) codes.push({ code, meaning, listedBy: manifest.name, path });
    }
  }
  return codes;
}

export function checkErrorCodes(codes: readonly ErrorCode[], sources: readonly SourceFile[]): Finding[] {
  const findings: Finding[] = [];
  const tested = new Set(sources.filter(({ path }) => isTestMaterial(path)).flatMap(({ text }) => literals(text)));
  const shipped = sources.filter(({ path }) => path.startsWith('packages/') && !isTestMaterial(path));
  const thrown = new Set(shipped.flatMap(({ text }) => literals(text)));
  const listed = new Map<string, ErrorCode>();
  for (const entry of codes) {
    const { code, path, meaning } = entry;
    const first = listed.get(code);
    if (first !== undefined) findings.push({ path, problem: `lists ${code}, which ${first.listedBy} lists already` });
    listed.set(code, first ?? entry);
    if (!/\S{3,}.*[.!]$/s.test(meaning))
      findings.push({ path, problem: `expected a sentence for ${code}, got "${meaning}"` });
    // A released code stays listed, because programs may still name it.
    if (meaning.startsWith('Deprecated.') && !thrown.has(code)) continue;
    if (!thrown.has(code)) findings.push({ path, problem: `lists ${code}, which nothing throws` });
    if (!tested.has(code)) findings.push({ path, problem: `lists ${code}, which no test shows` });
  }
  for (const { path, text } of shipped) {
    const unknown = new Set(literals(text).filter((code) => !listed.has(code)));
    for (const code of unknown) findings.push({ path, problem: `throws ${code}, which no errors.ts lists` });
  }
  return findings;
}

/** Renders docs/errors.md, with a section for each package. */
export function renderErrorDocs(codes: readonly ErrorCode[]): string {
  const sorted = codes.toSorted((a, b) => (`${a.listedBy} ${a.code}` < `${b.listedBy} ${b.code}` ? -1 : 1));
  const sections = [...Map.groupBy(sorted, ({ listedBy }) => listedBy)].flatMap(([name, own]) => [
    `## ${name}`,
    '',
    ...own.map(({ code, meaning }) => {
      const kind = kindOfCode(code);
      return `- \`${code}\`${kind === 'failed' ? '' : ` (${kind})`}: ${meaning}`;
    }),
    '',
  ]);
  return [
    '# Error codes',
    '',
    "<!-- Generated from each package's errors.ts by npm run fix. -->",
    '',
    'Troupe throws a `TroupeError` with one of these codes, and details in `data`. Test for a code with',
    '`isTroupeError(error, code)`. Codes are stable, and messages may change. The usual',
    '[`kind`](guides/services.md#calls-and-errors) follows the code, unless it is `failed`. An error can have another kind, for',
    'example when one code covers both a timeout and a cancellation.',
    '',
    ...sections,
  ].join('\n');
}

function isTable(value: unknown): value is Record<string, string> {
  if (typeof value !== 'object' || value === null) return false;
  const keys = Object.keys(value);
  return keys.length > 0 && keys.every((key) => key.startsWith('TROUPE_'));
}

/** Codes in quotes, which a table's keys are not; `env['TROUPE_…']` names a variable of the environment, not an error. */
function literals(text: string): string[] {
  return [...text.matchAll(/(?<![\w.)]\[)(['"`])(TROUPE_[A-Z0-9_]*[A-Z0-9])\1/g)].map((match) => match[2] ?? '');
}

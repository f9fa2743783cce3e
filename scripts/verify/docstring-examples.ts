/**
 * Compiles the `ts` blocks in docstrings. An example is a fragment: public names are imported for it, and it may use
 * variables that it does not declare, such as `system`.
 */

import { isTestMaterial, type Package } from '../workspace.ts';
import { ExportReader, entriesOf } from './export-reader.ts';
import type { Finding } from './finding.ts';
import { compileSnippets, readSnippets, type Snippet } from './snippets.ts';

/** Errors about generated type imports, undeclared names, missing local modules and the loose types that result. */
const FRAGMENT_ERRORS =
  /^TS(1484|2304|2552|18004|7006|7031|18046|1108):|^TS2307: Cannot find module '\.|<unknown>'|of type 'never'/;

export async function checkExamples(packages: readonly Package[], folder = 'dist/examples'): Promise<Finding[]> {
  const findings = await compileSnippets(readExamples(packages), folder);
  return findings.filter(({ problem }) => !FRAGMENT_ERRORS.test(problem));
}

function readExamples(packages: readonly Package[]): Snippet[] {
  const reader = new ExportReader(packages);
  const main = packages.flatMap(entriesOf).filter(([specifier]) => specifier === 'troupe');
  return packages.flatMap((pack) =>
    pack.sources
      .filter(({ path, text }) => !isTestMaterial(path) && text.includes('@example'))
      .flatMap(({ path, text }) => {
        // Later entries win. Several entries of a package may export one name, so the source's own comes last.
        const exportsSource = (entry: string) => [...reader.exportsOf(entry).values()].some((it) => it.path === path);
        const own = entriesOf(pack).filter(([, entry]) => exportsSource(entry));
        const publicNames = new Map(
          [...main, ...own].flatMap(([specifier, entry]) =>
            [...reader.exportsOf(entry).keys()].map((name) => [name, specifier] as const),
          ),
        );
        const comments = text.split('\n').map((line) => /^\s*\* ?(.*)$/.exec(line)?.[1] ?? '');
        return readSnippets({ path, text: comments.join('\n') }).map((snippet) => withImports(snippet, publicNames));
      }),
  );
}

/** Adds the imports to the first line, which is empty, so that line numbers stay the same. */
function withImports(snippet: Snippet, publicNames: ReadonlyMap<string, string>): Snippet {
  const imports = [...publicNames]
    .filter(([name]) => name !== 'default' && new RegExp(`\\b${name}\\b`).test(snippet.text))
    .filter(([name]) => !declarationOf(name).test(snippet.text))
    .map(([name, specifier]) => {
      // `raft.start` refers to the module, not to its export `raft`.
      const isNamespace = specifier.replace(/\/service$/, '').endsWith(`/${name}`) && snippet.text.includes(`${name}.`);
      return `import ${isNamespace ? `* as ${name}` : `{ ${name} }`} from '${specifier}';`;
    });
  return { ...snippet, text: imports.join(' ') + snippet.text };
}

function declarationOf(name: string): RegExp {
  return new RegExp(`\\b(?:const|let|using|function|class|type|interface|import) (?:\\* as |\\{[^}]*)?\\b${name}\\b`);
}

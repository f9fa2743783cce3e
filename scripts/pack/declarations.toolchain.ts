/** A library, or a project with references, emits declarations. They must be able to name every type that Troupe infers. */
import { globSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, inject, test } from 'vitest';
import { Project, ROOT, tool } from '../../test/toolchains/project.fixture.ts';
import { readSnippets, type Snippet } from '../verify/snippets.ts';

const SNIPPETS = globSync(['README.md', 'docs/**/*.md'], { cwd: ROOT }).flatMap((path) =>
  readSnippets({ path, text: readFileSync(join(ROOT, path), 'utf8') }),
);

/** Returns the packages that a program imports, other than Troupe and the modules of Node.js. */
const librariesOf = (text: string): string[] =>
  [...text.matchAll(/from '((?:@[\w-]+\/)?[\w-]+)(?:\/[^']*)?'/g)]
    .map(([, name]) => name as string)
    .filter((name) => name !== 'troupe');

async function compile(name: string, snippets: typeof SNIPPETS, options: object): Promise<string> {
  const compilerOptions = {
    ...{ strict: true, module: 'nodenext', target: 'es2023', types: ['node'], moduleDetection: 'force' },
    ...{ declaration: true, emitDeclarationOnly: true, allowImportingTsExtensions: true, rootDir: '.', outDir: 'dist' },
    ...options,
  };
  const files = Object.fromEntries(snippets.map(({ document, name, text }) => [`${document}/${name}`, text]));
  const project = new Project(join(inject('installed'), name), {
    ...files,
    'tsconfig.json': JSON.stringify({ compilerOptions }),
  });
  for (const library of new Set(snippets.flatMap(({ text }) => librariesOf(text)))) {
    const link = join(project.folder, 'node_modules', library);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(tool(library), link, 'junction');
  }
  return await project.run('node', tool('typescript/bin/tsc'), '--checkers', '1').catch((error) => error.message);
}

/** The declarations of other libraries are not Troupe's to check. Those of the gateway import oRPC. */
const usesLibraries = ({ document, text }: Snippet): boolean =>
  librariesOf(text).length > 0 ||
  /'troupe\/(web|client)'/.test(text) ||
  SNIPPETS.some(
    (other) => other.document === document && text.includes(`from './${other.name}'`) && usesLibraries(other),
  );

/** The pages with such a program. The second test compiles all their programs, which may import each other. */
const withLibraries = new Set(SNIPPETS.filter(usesLibraries).map(({ document }) => document));

test("the manual's programs compile with declarations, lib es2023 and without skipLibCheck", async () => {
  const snippets = SNIPPETS.filter((snippet) => !usesLibraries(snippet));
  expect(await compile('declarations', snippets, { lib: ['es2023'], skipLibCheck: false })).toBe('');
});

/** Libraries that are linked from the workspace cause other errors, because Troupe's installation does not find them. */
test('the other programs and the examples name no type that Troupe keeps to itself', async () => {
  const examples = globSync('examples/**/*.ts', { cwd: ROOT, exclude: ['**/node_modules', '**/*.test.ts'] });
  const files = [
    ...SNIPPETS.filter(({ document }) => withLibraries.has(document)),
    ...examples.map((name) => ({ document: '.', name, text: readFileSync(join(ROOT, name), 'utf8') })),
  ];
  const output = await compile('declarations-others', files, { lib: ['esnext'], skipLibCheck: true });
  expect(output.split('\n').filter((line) => /cannot be named/.test(line) && line.includes('/troupe/'))).toEqual([]);
  expect(globSync('declarations-others/dist/examples/hello/*.d.ts', { cwd: inject('installed') })).not.toEqual([]);
});

test('a module compiles with declarations, whichever entry points its project imports', async () => {
  const modules = SNIPPETS.filter(({ text }) => /^export /m.test(text) && !/from '(?!troupe|node:)/.test(text));
  const byImports = Map.groupBy(modules, ({ text }) => [...new Set(text.match(/'troupe[\w/-]*'/g))].sort().join());
  for (const [index, [imports, snippets]] of [...byImports].entries())
    expect(await compile(`declarations-${index}`, snippets, { lib: ['esnext'], skipLibCheck: true }), imports).toBe('');
});

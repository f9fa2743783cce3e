/**
 * Makes the top-level names of a bundled file constants for V8's optimizing compiler.
 *
 * V8 folds a `const` that stays inside its module. It loads and checks an exported or imported binding at each use, and
 * does the same for a class that the bundler turned into a `var`. That costs about a fifth of a message between two
 * actors. So each file uses its own local names, and exports and imports only copies.
 *
 * A copy is equivalent as long as the name is never reassigned and the files have no import cycle.
 */
import { parseSync } from 'rolldown/utils';

type Statement = ReturnType<typeof parseSync>['program']['body'][number];
type Of<Type> = Extract<Statement, { type: Type }>;

/** @throws Error if the file exports a mutable variable, because importers would keep its first value */
export function constantBindings(path: string, code: string): string {
  const { body } = parseSync(path, code, { sourceType: 'module' }).program;
  const variables = new Set(body.flatMap(variablesOf));
  let made = '';
  let at = 0;
  for (const statement of body) {
    const text = code.slice(statement.start, statement.end);
    made += code.slice(at, statement.start);
    at = statement.end;
    if (statement.type === 'ImportDeclaration') made += importing(statement) ?? text;
    else if (statement.type === 'ExportNamedDeclaration') made += exporting(statement, variables, path) ?? text;
    else made += isClass(statement) ? text.replace('var', 'const') : text;
  }
  return made + code.slice(at);
}

/** Copies imports from Troupe's own packages only. Other exports may change, for example under a test's mocks. */
function importing({ source, specifiers }: Of<'ImportDeclaration'>): string | undefined {
  const named = specifiers.filter((specifier) => specifier.type === 'ImportSpecifier');
  if (!/^(\.|@troupe\/)/.test(source.value) || named.length === 0 || named.length < specifiers.length) return undefined;
  const imports = named.map(({ imported, local }) => `${spellingOf(imported)} as ${local.name}$in`);
  const copies = named.map(({ local }) => `${local.name} = ${local.name}$in`);
  return `import { ${imports.join(', ')} } from ${JSON.stringify(source.value)}; const ${copies.join(', ')};`;
}

/** The bundler lists a file's exports in its last statement. */
function exporting(
  { source, specifiers }: Of<'ExportNamedDeclaration'>,
  variables: ReadonlySet<string>,
  path: string,
): string | undefined {
  if (source !== null || specifiers.length === 0) return undefined;
  const locals = new Set(specifiers.map(({ local }) => spellingOf(local)));
  const [variable] = locals.intersection(variables);
  if (variable !== undefined)
    throw new Error(
      `Expected ${path} to export constants, got the variable ${variable}. Export a function that reads it.`,
    );
  const copies = [...locals].map((local) => `${local}$out = ${local}`);
  const exports = specifiers.map(({ local, exported }) => `${spellingOf(local)}$out as ${spellingOf(exported)}`);
  return `const ${copies.join(', ')}; export { ${exports.join(', ')} };`;
}

function variablesOf(statement: Statement): string[] {
  if (statement.type !== 'VariableDeclaration' || statement.kind !== 'let') return [];
  return statement.declarations.flatMap(({ id }) => (id.type === 'Identifier' ? [id.name] : []));
}

const isClass = (statement: Statement): boolean =>
  statement.type === 'VariableDeclaration' &&
  statement.kind === 'var' &&
  statement.declarations.every(({ init }) => init?.type === 'ClassExpression');

const spellingOf = (name: { name: string } | { value: string }): string =>
  'name' in name ? name.name : JSON.stringify(name.value);

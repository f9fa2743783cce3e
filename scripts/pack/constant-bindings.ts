/**
 * Makes the top-level names of a joined file constants for V8's optimizing compiler.
 *
 * It folds a `const` that stays within its module. What is exported or imported it loads from a cell at each use, and checks,
 * and so a class that the bundler has made a `var`: for `stats[Stat.Ended]++` that is more than the sum itself, and a fifth of a
 * message between two actors. So the code keeps its own names, and only copies of them cross the file's border.
 *
 * A copy is the same thing where nobody assigns to the name, and where files don't import one another in a ring. Lines stay
 * where they are, so source maps hold.
 */
import { parseSync } from 'rolldown/utils';

type Statement = ReturnType<typeof parseSync>['program']['body'][number];
type Of<Type> = Extract<Statement, { type: Type }>;

/** @throws Error for a file that exports a variable: who imports that would keep a copy of its first value */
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

/** Of our own packages only: what others export may change, as Node's modules do under a test's mocks. */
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

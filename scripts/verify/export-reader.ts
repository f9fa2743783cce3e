/** Reads the exports of the packages from their syntax trees, without a type checker. */
import { posix } from 'node:path';
import { parseSync } from 'rolldown/utils';
import type { Package } from '../workspace.ts';
import { asNode, lineOf, literalOf, type Node, nameOf } from './syntax.ts';

/** A parsed module. */
export interface Module {
  /** Returns the declaration behind a top-level or imported name. */
  resolve(name: string): Declaration | undefined;
  /** Returns the docstring that directly precedes a node. */
  docstringOf(node: Node): string | undefined;
}

/** The declaration of a name, or the re-export that documents it. */
export interface Declaration {
  readonly path: string;
  readonly line: number;
  readonly name: string;
  readonly isDocumented: boolean;
  readonly module: Module;
  /** The statements that declare the name: its overloads, or a type and a value. */
  readonly statements: readonly Node[];
  /** The declaration that a re-export refers to. */
  readonly original?: Declaration;
  /** Whether a re-export has left out the value of this name. */
  readonly isTypeOnly?: boolean;
}

/** Returns each import specifier of a package with the path of its source file. */
export function entriesOf({ folder, manifest }: Package): [specifier: string, path: string][] {
  return Object.entries(manifest.exports ?? {}).flatMap(([name, source]): [string, string][] =>
    source === null ? [] : [[manifest.name + name.slice(1), posix.join(folder, source)]],
  );
}

/** Follows imports and re-exports to the declaration behind each exported name. */
export class ExportReader {
  readonly #sources: ReadonlyMap<string, string>;
  readonly #entries: ReadonlyMap<string, string>;
  readonly #exports = new Map<string, Map<string, Declaration>>();

  constructor(packages: readonly Package[]) {
    this.#sources = new Map(packages.flatMap(({ sources }) => sources.map(({ path, text }) => [path, text])));
    this.#entries = new Map(packages.flatMap(entriesOf));
  }

  exportsOf(path: string): ReadonlyMap<string, Declaration> {
    const known = this.#exports.get(path);
    if (known !== undefined) return known;
    const exports = new Map<string, Declaration>();
    this.#exports.set(path, exports);
    const module = new ParsedModule(path, this.#sources.get(path) ?? '', exports, (statement) => {
      const specifier = literalOf(statement['source']) ?? '';
      return this.exportsOf(this.#entries.get(specifier) ?? posix.join(posix.dirname(path), specifier));
    });
    module.readExports();
    return exports;
  }
}

/** Returns the exports of the module that a statement imports or re-exports from. */
type ExportsBehind = (statement: Node) => ReadonlyMap<string, Declaration>;

class ParsedModule implements Module {
  readonly #path: string;
  readonly #text: string;
  readonly #statements: readonly Node[];
  readonly #docstrings: ReadonlyMap<number, string>;
  readonly #locals = new Map<string, () => Declaration | undefined>();
  readonly #exports: Map<string, Declaration>;
  readonly #exportsBehind: ExportsBehind;

  constructor(path: string, text: string, exports: Map<string, Declaration>, exportsBehind: ExportsBehind) {
    const { program, comments } = parseSync(path, text, { sourceType: 'module' });
    this.#path = path;
    this.#text = text;
    this.#statements = program.body as unknown as Node[];
    this.#docstrings = docstringsByPosition(text, comments);
    this.#exports = exports;
    this.#exportsBehind = exportsBehind;
  }

  resolve(name: string): Declaration | undefined {
    return this.#locals.get(name)?.();
  }

  docstringOf({ start }: Node): string | undefined {
    return this.#docstrings.get(start);
  }

  readExports(): void {
    for (const statement of this.#statements) this.#readNames(statement);
    for (const statement of this.#statements) {
      if (statement.type === 'ExportDefaultDeclaration') this.#exportDefault(statement);
      else if (statement.type === 'ExportAllDeclaration') this.#exportAll(statement);
      else if (statement.type === 'ExportNamedDeclaration')
        for (const specifier of statement['specifiers'] as Node[]) this.#exportName(statement, specifier);
    }
  }

  #readNames(statement: Node): void {
    if (statement.type === 'ImportDeclaration') {
      for (const { local, imported } of statement['specifiers'] as Node[])
        this.#locals.set(nameOf(local) ?? '', () => this.#exportsBehind(statement).get(nameOf(imported) ?? 'default'));
    }
    for (const name of declaredNames(statement)) {
      // One docstring covers all overloads of a name, or a type and a value that share it.
      if (this.resolve(name)?.isDocumented === true) continue;
      const statements = this.#statements.filter((each) => declaredNames(each).includes(name));
      const declaration = this.#declare(name, statement, statements);
      this.#locals.set(name, () => declaration);
      if (statement.type === 'ExportNamedDeclaration') this.#exports.set(name, declaration);
    }
  }

  #exportDefault(statement: Node): void {
    const local = this.resolve(nameOf(statement['declaration']) ?? '');
    this.#exports.set('default', local?.isDocumented === true ? local : this.#declare('the default export', statement));
  }

  #exportAll(statement: Node): void {
    // The members of `export * as name` are not names of this module.
    if (statement['exported'] !== null) return;
    for (const [name, found] of this.#exportsBehind(statement))
      if (!this.#exports.has(name))
        this.#exports.set(name, exportsType(statement) ? { original: found, ...found, isTypeOnly: true } : found);
  }

  #exportName(statement: Node, specifier: Node): void {
    const [local = '', name = ''] = [nameOf(specifier['local']), nameOf(specifier['exported'])];
    const found = statement['source'] === null ? this.resolve(local) : this.#exportsBehind(statement).get(local);
    if (found === undefined) return;
    const documented = this.#docstrings.has(specifier.start) ? this.#declare(name, specifier) : found;
    const isTypeOnly = found.isTypeOnly === true || exportsType(statement) || exportsType(specifier);
    this.#exports.set(name, { ...documented, original: found.original ?? found, isTypeOnly });
  }

  #declare(name: string, node: Node, statements: readonly Node[] = []): Declaration {
    const isDocumented = this.#docstrings.has(node.start);
    return { path: this.#path, line: lineOf(this.#text, node.start), name, isDocumented, module: this, statements };
  }
}

const exportsType = (node: Node): boolean => node['exportKind'] === 'type';

/** Maps the position where a documented node starts to its docstring. */
function docstringsByPosition(text: string, comments: readonly { value: string; end: number }[]): Map<number, string> {
  // A blank line separates a module's header comment from the first declaration.
  const gap = /\n?( *\/\/ biome-ignore.*\n)? */y;
  const docstrings = new Map<number, string>();
  for (const { value, end } of comments) {
    gap.lastIndex = end;
    if (value.startsWith('*') && gap.test(text)) docstrings.set(gap.lastIndex, value);
  }
  return docstrings;
}

function declaredNames(statement: Node): string[] {
  const declaration = asNode(statement['declaration']) ?? statement;
  const declarators = (declaration['declarations'] as Node[] | undefined) ?? [declaration];
  return declarators.flatMap(({ id }) => nameOf(id) ?? []);
}

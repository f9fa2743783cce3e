/** Finds exports that have no docstring. */
import { posix } from 'node:path';
import { parseSync } from 'rolldown/utils';
import type { Finding } from './finding.ts';
import { asNode, lineOf, literalOf, type Node, nameOf } from './syntax.ts';
import type { Package } from './workspace.ts';

interface Declaration {
  readonly path: string;
  readonly line: number;
  readonly name: string;
  readonly isDocumented: boolean;
}

/** Reports each export of the `published` packages that has no docstring, at its declaration. */
export function checkDocstrings(packages: readonly Package[], published: readonly Package[]): Finding[] {
  const reader = new ExportReader(packages);
  const exported = published.flatMap(entriesOf).flatMap(([, path]) => [...reader.exportsOf(path).values()]);
  return [...new Set(exported)]
    .filter(({ isDocumented }) => !isDocumented)
    .map(({ path, line, name }) => ({ path, line, problem: `${name} is public and has no docstring` }))
    .sort((a, b) => a.path.localeCompare(b.path) || a.line - b.line);
}

/** Returns each import specifier of a package with the path of its source file. */
export function entriesOf({ id, manifest }: Package): [specifier: string, path: string][] {
  return Object.entries(manifest.exports ?? {}).flatMap(([name, source]): [string, string][] =>
    source === null ? [] : [[manifest.name + name.slice(1), posix.join('packages', id, source)]],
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

    const text = this.#sources.get(path) ?? '';
    const { program, comments } = parseSync(path, text, { sourceType: 'module' });
    const statements = program.body as unknown as Node[];
    // A blank line separates a module's header comment from the first declaration.
    const hasDocstring = ({ start }: Node) =>
      comments.some(
        ({ value, end }) =>
          value.startsWith('*') && end <= start && /^\n?( *\/\/ biome-ignore.*\n)? *$/.test(text.slice(end, start)),
      );
    const declare = (name: string, node: Node): Declaration => {
      return { path, line: lineOf(text, node.start), name, isDocumented: hasDocstring(node) };
    };
    const exportsBehind = (statement: Node) => {
      const specifier = literalOf(statement['source']) ?? '';
      return this.exportsOf(this.#entries.get(specifier) ?? posix.join(posix.dirname(path), specifier));
    };

    const locals = new Map<string, () => Declaration | undefined>();
    for (const statement of statements) {
      if (statement.type === 'ImportDeclaration') {
        for (const { local, imported } of statement['specifiers'] as Node[])
          locals.set(nameOf(local) ?? '', () => exportsBehind(statement).get(nameOf(imported) ?? 'default'));
      }
      for (const name of declaredNames(statement)) {
        // One docstring covers all overloads of a name, or a type and a value that share it.
        if (locals.get(name)?.()?.isDocumented === true) continue;
        const declaration = declare(name, statement);
        locals.set(name, () => declaration);
        if (statement.type === 'ExportNamedDeclaration') exports.set(name, declaration);
      }
    }

    for (const statement of statements) {
      if (statement.type === 'ExportDefaultDeclaration') {
        const local = locals.get(nameOf(statement['declaration']) ?? '')?.();
        exports.set('default', local?.isDocumented === true ? local : declare('the default export', statement));
      } else if (statement.type === 'ExportAllDeclaration') {
        for (const [name, found] of exportsBehind(statement)) if (!exports.has(name)) exports.set(name, found);
      } else if (statement.type === 'ExportNamedDeclaration') {
        for (const specifier of statement['specifiers'] as Node[]) {
          const [local = '', name = ''] = [nameOf(specifier['local']), nameOf(specifier['exported'])];
          const found = statement['source'] === null ? locals.get(local)?.() : exportsBehind(statement).get(local);
          if (found !== undefined) exports.set(name, hasDocstring(specifier) ? declare(name, specifier) : found);
        }
      }
    }
    return exports;
  }
}

function declaredNames(statement: Node): string[] {
  const declaration = asNode(statement['declaration']) ?? statement;
  const declarators = (declaration['declarations'] as Node[] | undefined) ?? [declaration];
  return declarators.flatMap(({ id }) => nameOf(id) ?? []);
}

/**
 * Finds types that a public signature names, but that users cannot import. It reads type annotations, so it does not
 * see inferred types.
 */

import type { Package } from '../workspace.ts';
import { type Declaration, type ExportReader, entriesOf, type Module } from './export-reader.ts';
import type { Finding } from './finding.ts';
import { asNode, type Node, nameOf } from './syntax.ts';

/** The properties of a node that hold implementation, not signature. */
const IMPLEMENTATION: Readonly<Record<string, string>> = {
  VariableDeclarator: 'init',
  PropertyDefinition: 'value',
  AssignmentPattern: 'right',
  FunctionDeclaration: 'body',
  FunctionExpression: 'body',
  ArrowFunctionExpression: 'body',
  StaticBlock: 'body',
};

/** The property of a node that holds the name of a type. */
const REFERENCE: Readonly<Record<string, string>> = {
  TSTypeReference: 'typeName',
  TSInterfaceHeritage: 'expression',
  ClassDeclaration: 'superClass',
};

/** Reports each such type at its declaration. A type or member that is tagged `@internal` is exempt. */
export function checkSignatures(reader: ExportReader, published: readonly Package[]): Finding[] {
  const exported = new Map<Declaration, string>();
  for (const [specifier, path] of published.flatMap(entriesOf))
    for (const each of reader.exportsOf(path).values())
      if (!exported.has(each.original ?? each)) exported.set(each.original ?? each, specifier);

  const missing = new Map<Declaration, Finding>();
  const visible = new Map(exported);
  for (const [owner, specifier] of visible) {
    for (const { name, isBase } of owner.statements.flatMap((statement) => typesNamedIn(statement, owner.module))) {
      const found = owner.module.resolve(name);
      const type = found?.original ?? found;
      if (type === undefined || exported.has(type)) continue;
      if (type.statements.some((statement) => isHidden(statement, type.module))) continue;
      if (isBase) {
        // Users import the subtype, so only the members that it inherits matter.
        if (!visible.has(type)) visible.set(type, specifier);
        continue;
      }
      const problem = `${type.name} is in the signature of ${owner.name} of '${specifier}': export it, or tag it or the member @internal`;
      missing.set(type, { path: type.path, line: type.line, problem });
    }
  }
  return [...missing.values()].sort((a, b) => a.path.localeCompare(b.path) || (a.line ?? 0) - (b.line ?? 0));
}

/** Returns the names of the types in the visible signature of a node, without its own type parameters. */
function typesNamedIn(node: Node, module: Module): { name: string; isBase: boolean }[] {
  if (isHidden(node, module)) return [];
  const children = Object.entries(node)
    .filter(([key, value]) => key !== IMPLEMENTATION[node.type] || isArrowFunction(node, value))
    .flatMap(([, value]): unknown[] => (Array.isArray(value) ? value : [value]))
    .flatMap((value) => asNode(value) ?? []);
  const parameters = (asNode(node['typeParameters'])?.['params'] ?? []) as Node[];
  const own = nameOf(node[REFERENCE[node.type] ?? '']);
  return [
    ...(own === undefined ? [] : [{ name: own, isBase: node.type !== 'TSTypeReference' }]),
    ...children.flatMap((child) => typesNamedIn(child, module)),
  ].filter(({ name }) => !parameters.some((parameter) => nameOf(parameter['name']) === name));
}

/** An arrow function that initializes a variable or property has that name's signature. */
function isArrowFunction(owner: Node, value: unknown): boolean {
  return owner.type !== 'ArrowFunctionExpression' && asNode(value)?.type === 'ArrowFunctionExpression';
}

function isHidden(node: Node, module: Module): boolean {
  return (
    node['accessibility'] === 'private' ||
    node['accessibility'] === 'protected' ||
    asNode(node['key'])?.type === 'PrivateIdentifier' ||
    module.docstringOf(node)?.includes('@internal') === true
  );
}

/**
 * Links each use of a variable to its declaration, and lists the values that the variable gets. The exports of a module
 * are one more variable, so ES modules, CommonJS and JSON look the same.
 */
import { branchOf, enclosing, isFunction, ownerOf, type Syntax } from './syntax.ts';

/** The names of nested properties. */
export type Path = readonly string[];

/** A variable. */
export interface Binding {
  /** The node that declares it. */
  readonly node: Syntax;
  readonly values: Value[];
}

/** The variable's property `to` gets the property `from` of an expression. */
export interface Value {
  readonly to: Path;
  readonly node: Syntax;
  readonly from: Path;
  /** It is set if `node` is a function, and the value is the argument at this index. */
  readonly argument?: number;
}

/** Code that changes an object or a variable in a way that is not listed among the variable's values. */
export interface Change {
  readonly node: Syntax;
  readonly target: Syntax;
}

export interface LinkedModule {
  readonly tree: Syntax;
  readonly exports: Binding;
  readonly calls: readonly Syntax[];
  readonly changes: readonly Change[];
  /** The methods of classes and objects. */
  readonly methods: readonly Syntax[];
  /** The nodes for which `specifierOf` has a result. */
  readonly imports: readonly Syntax[];
}

const SCOPES =
  /Function|^(Program|BlockStatement|StaticBlock|TSModuleBlock|For\w*Statement|CatchClause|SwitchStatement|ClassExpression)$/;

/** Returns the expression that names a module, if the node imports one. */
export function specifierOf(node: Syntax): Syntax | undefined {
  if (node.type === 'TSExternalModuleReference') return node.expression;
  const isRequire =
    node.type === 'CallExpression' && node.callee.type === 'Identifier' && node.callee.name === 'require';
  return isRequire ? node.arguments[0] : node.source;
}

/** Splits `a.b.c` into `a` and its path. */
export function chainOf(node: Syntax, path: Path = []): readonly [root: Syntax, path: Path] {
  const isMember = node.type === 'MemberExpression' && node.name !== undefined && node.binding === undefined;
  return isMember ? chainOf(node.object, [node.name, ...path]) : [node, path];
}

export const link = (tree: Syntax): LinkedModule => new Linker(tree).module;

class Linker {
  readonly module: { [Field in keyof LinkedModule]: Mutable<LinkedModule[Field]> };
  readonly #scopes = new Map<Syntax, Map<string, Binding>>();

  constructor(tree: Syntax) {
    this.module = { tree, exports: { node: tree, values: [] }, calls: [], changes: [], methods: [], imports: [] };
    const nodes = [...descendantsOf(tree, [])];
    for (const node of nodes) this.#declareIn(node);
    // Children come first, so that `module.exports` knows whether `module` is a global.
    for (const node of nodes.toReversed()) node.binding = this.#bindingOf(node);
    for (const statement of tree.statements) this.#export(statement);
    for (const node of nodes) this.#list(node);
  }

  #declareIn(node: Syntax): void {
    const { type } = node;
    const scope = (): Syntax => enclosing(node, (each) => SCOPES.test(each.type)) as Syntax;
    const declare = (where: Syntax, pattern: Syntax, value: Omit<Value, 'to'>): void => {
      for (const [{ name }, part] of targetsOf(pattern, value))
        this.#scopes
          .getOrInsertComputed(where, () => new Map())
          .getOrInsert(`${name}`, { node: pattern, values: [] })
          .values.push(...(part.node === undefined ? [] : [{ ...part, to: [] }]));
    };
    if (/^(Function|Class|TSEnum|TSModule)(Declaration|Expression)$/.test(type) && node.id)
      declare(type.endsWith('Expression') ? node : scope(), node.id, { node, from: [] });
    if (isFunction(node))
      for (const [argument, each] of node.params.entries()) declare(node, each, { node, from: [], argument });
    if (type === 'CatchClause' && node.param) declare(node, node.param, { node: node.parent as Syntax, from: [] });
    if (type === 'TSImportEqualsDeclaration') declare(scope(), node.id, { node: node.moduleReference, from: [] });
    if (/^Import\w*Specifier$/.test(type)) {
      const from = type === 'ImportNamespaceSpecifier' ? [] : [node.name ?? 'default'];
      declare(scope(), node.local, { node: node.parent as Syntax, from });
    }
    if (type !== 'VariableDeclarator') return;
    const { kind, parent } = node.parent as Syntax;
    const isLoop = parent?.left === node.parent;
    const value = isLoop ? parent : kind === 'var' ? (branchOf(node) ?? node.init) : node.init;
    declare(kind === 'var' ? ownerOf(node) : scope(), node.id, { node: value as Syntax, from: [] });
  }

  #bindingOf(node: Syntax): Binding | undefined {
    const { type, name, object } = node;
    const { exports } = this.module;
    if (type === 'MemberExpression')
      return name === 'exports' && object.type === 'Identifier' && object.name === 'module' && !object.binding
        ? exports
        : undefined;
    if (type !== 'Identifier' || name === undefined) return undefined;
    const scope = enclosing(node, (each) => this.#scopes.get(each)?.has(name) === true);
    return scope === undefined ? (name === 'exports' ? exports : undefined) : this.#scopes.get(scope)?.get(name);
  }

  #export(statement: Syntax): void {
    const { type, name, declaration, specifiers = [], source } = statement;
    const add = (to: string | undefined, node: Syntax, ...from: string[]): void =>
      void this.module.exports.values.push({ to: to === undefined ? [] : [to], node, from });
    if (type === 'ExportDefaultDeclaration' && declaration) add('default', declaration.id ?? declaration);
    if (type === 'ExportAllDeclaration') add(name, statement);
    if (type === 'TSExportAssignment') add(undefined, statement.expression);
    if (type !== 'ExportNamedDeclaration') return;
    for (const { id } of declaration?.declarations ?? (declaration ? [declaration] : []))
      for (const [target] of targetsOf(id, { node: id, from: [] })) add(target.name, target);
    for (const { name: exported, local } of specifiers)
      if (source) add(exported, statement, ...(local ? [`${local.name}`] : []));
      else add(exported, local);
  }

  #list(node: Syntax): void {
    const { type, operator } = node;
    const { calls, changes, methods, imports } = this.module;
    if (specifierOf(node)) imports.push(node);
    else if (type === 'CallExpression' || type === 'NewExpression') calls.push(node);
    if (/^(Property|PropertyDefinition|MethodDefinition)$/.test(type) && node.value && isFunction(node.value))
      methods.push(node);
    if (type === 'UpdateExpression' || operator === 'delete') changes.push({ node, target: node.argument });
    if (type !== 'AssignmentExpression') return;
    for (const [target, value] of targetsOf(node.left, { node: node.right, from: [] })) {
      const [{ binding }, to] = chainOf(target);
      const isPlain = operator === '=' && binding && ownerOf(node) === ownerOf(binding.node) && !branchOf(node);
      if (isPlain && !isVoid(value.node)) binding.values.push({ ...value, to });
      // Other variables may refer to the same object.
      if (!isPlain || (to.length > 0 && binding !== this.module.exports)) changes.push({ node, target });
    }
  }
}

type Mutable<T> = T extends readonly (infer Item)[] ? Item[] : T;

/** TypeScript begins a CommonJS module with `exports.a = exports.b = void 0`. */
const isVoid = (node: Syntax): boolean => (node.operator === '=' ? isVoid(node.right) : node.operator === 'void');

function descendantsOf(node: Syntax, found: Syntax[]): Syntax[] {
  found.push(node);
  for (const child of node.children) descendantsOf(child, found);
  return found;
}

/** Returns the variables or properties that a pattern assigns, each with its part of the value. */
function targetsOf(pattern: Syntax, value: Omit<Value, 'to'>): (readonly [Syntax, Omit<Value, 'to'>])[] {
  const at = (key: string): typeof value => ({ ...value, from: [...value.from, key] });
  switch (pattern.type) {
    case 'ObjectPattern':
      return pattern.properties.flatMap(({ name, key, value: target, argument }) => [
        ...targetsOf(target ?? argument, name === undefined ? value : at(name)),
        ...(key ? targetsOf(target, { node: key, from: [] }) : []),
      ]);
    case 'ArrayPattern':
      return pattern.elements.flatMap((each, index) => targetsOf(each, at(`${index}`)));
    case 'AssignmentPattern':
      return [...targetsOf(pattern.left, value), ...targetsOf(pattern.left, { node: pattern.right, from: [] })];
    case 'RestElement':
      return targetsOf(pattern.argument, isFunction(pattern.parent as Syntax) ? { ...value, argument: -1 } : value);
    case 'TSParameterProperty':
      return targetsOf(pattern.parameter, value);
    case 'Hole':
      return [];
    default:
      return [[pattern, value]];
  }
}

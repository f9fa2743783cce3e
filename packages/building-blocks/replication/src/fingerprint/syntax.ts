/**
 * Parses JavaScript or TypeScript into an ESTree without types, comments or formatting. The tree has only the fields
 * that are listed here, so a new release of the parser does not change it.
 */
import type { ParserPlugin } from '@babel/parser';
import type { Binding } from './bindings.ts';
import { parser } from './libraries.ts';

const NODES = [
  ...['id', 'key', 'callee', 'tag', 'object', 'property', 'left', 'right', 'init', 'test', 'update', 'discriminant'],
  ...['consequent', 'alternate', 'argument', 'expression', 'value', 'param', 'parameter', 'superClass', 'body'],
  ...['block', 'handler', 'finalizer', 'declaration', 'source', 'quasi', 'initializer', 'moduleReference'],
  ...['local', 'imported', 'exported', 'label', 'meta'],
] as const;
const LISTS = [
  ...['decorators', 'params', 'arguments', 'elements', 'properties', 'declarations', 'specifiers', 'quasis'],
  ...['expressions', 'cases', 'members', 'statements'],
] as const;
const FLAGS = ['operator', 'prefix', 'async', 'generator', 'static', 'delegate', 'await'] as const;

/** A node has only the fields of its type. The statements of any block are in `statements`. */
export interface Syntax
  extends Record<(typeof NODES)[number], Syntax>,
    Record<(typeof LISTS)[number], readonly Syntax[]> {
  readonly type: string;
  /** Describes the node without its children, and without the name of a variable. */
  readonly shape: string;
  readonly children: readonly Syntax[];
  readonly parent: Syntax | undefined;
  /** The name of an identifier, the text of a literal, or the key of a property or member if that is a constant. */
  readonly name: string | undefined;
  readonly kind: string | undefined;
  readonly operator: string | undefined;
  readonly async: boolean | undefined;
  readonly generator: boolean | undefined;
  /** The variable that the node refers to, unless that is a global. */
  binding?: Binding | undefined;
}

type Parsed = { readonly type: string; readonly [field: string]: unknown };

const TRANSPARENT = /^(ChainExpression|TS(As|Satisfies|NonNull|Instantiation)Expression|TSTypeAssertion)$/;
const ERASED = /^(EmptyStatement|TS(Interface|TypeAlias|Declare|Abstract|IndexSignature|EmptyBody)\w*)$/;

/** Returns undefined if the text is not a script. */
export function parse(file: string, text: string): Syntax | undefined {
  if (!/\.([cm]?[jt]s|[jt]sx|json)$/.test(file)) return undefined;
  const { parse: parseText } = parser();
  const plugins: ParserPlugin[] = [['estree', { classFeatures: true }], 'decorators-legacy'];
  if (/tsx?$/.test(file)) plugins.push('typescript');
  if (file.endsWith('x')) plugins.push('jsx');
  const code = file.endsWith('.json') ? `module.exports = ${text}` : text;
  try {
    // Recovery accepts CommonJS too, with its `return` and its code that is not strict.
    const options = { plugins, sourceType: 'module', errorRecovery: true, attachComment: false } as const;
    return convert(parseText(code, options).program as unknown as Parsed, undefined);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

function isErased({ type, declare, importKind, exportKind, name, value }: Parsed): boolean {
  const isOverload = type === 'MethodDefinition' && isErased(value as Parsed);
  return (
    ERASED.test(type) || isOverload || !!declare || importKind === 'type' || exportKind === 'type' || name === 'this'
  );
}

function convert(parsed: Parsed, parent: Syntax | undefined): Syntax {
  const { type, kind, computed } = parsed;
  if (TRANSPARENT.test(type)) return convert(parsed['expression'] as Parsed, parent);
  const children: Syntax[] = [];
  const node: Record<string, unknown> = { type, parent, children, kind, name: nameOf(parsed) };
  const shape: unknown[] = [type, /^(const|let|var|init|method)$/.test(`${kind}`) ? undefined : kind];
  if (type !== 'Identifier') shape.push(node['name']);
  if (type === 'Literal') shape.push(typeof parsed['value']);
  if (/^(Member|Call)Expression$/.test(type) && parsed['optional']) shape.push('optional');
  for (const flag of FLAGS) if ((node[flag] = parsed[flag])) shape.push(flag, parsed[flag]);
  const adopt = (child: Parsed | null): Syntax =>
    children[children.push(convert(child ?? { type: 'Hole' }, node as unknown as Syntax)) - 1] as Syntax;
  for (const field of Object.keys(parsed).filter(isField).sort()) {
    const value = parsed[field] as Parsed | (Parsed | null)[] | null;
    if (Array.isArray(value)) {
      const list = value.filter((each) => each === null || !isErased(each)).map(adopt);
      node[field === 'body' || field === 'consequent' ? 'statements' : field] = list;
      if (list.length > 0) shape.push(field, list.length);
    } else if (value?.type === undefined || (isErased(value) && field === 'declaration')) continue;
    else if (isLabel(type, field) && (!computed || value.type === 'Literal'))
      shape.push((node['name'] = nameOf(value)));
    else shape.push((node[field] = adopt(value)) && field);
  }
  node['shape'] = JSON.stringify(shape);
  return node as unknown as Syntax;
}

const FIELDS: ReadonlySet<string> = new Set([...NODES, ...LISTS]);
const isField = (name: string): boolean => FIELDS.has(name);

/** Whether a field names something other than a variable. */
const isLabel = (type: string, field: string): boolean =>
  /^(key|property|label|meta|imported|exported)$/.test(field) || (type === 'TSEnumMember' && field === 'id');

function nameOf({ type, name, value, regex, bigint, quasis, parameter }: Parsed): string | undefined {
  if (type === 'Literal') return regex ? JSON.stringify(regex, ['pattern', 'flags']) : `${bigint ?? value}`;
  if (type === 'TemplateElement') return (value as { raw: string }).raw;
  if (type === 'TemplateLiteral' && (quasis as Parsed[]).length === 1) return nameOf((quasis as [Parsed])[0]);
  if (type === 'TSParameterProperty') return nameOf(((parameter as Parsed)['left'] ?? parameter) as Parsed);
  if (type === 'PrivateIdentifier') return `#${name}`;
  return typeof name === 'string' ? name : undefined;
}

export const isFunction = ({ type }: Syntax): boolean => /^(Arrow)?Function(Declaration|Expression)$/.test(type);

/** Returns the nearest ancestor that passes a test. */
export function enclosing(node: Syntax, test: (ancestor: Syntax) => boolean): Syntax | undefined {
  let ancestor = node.parent;
  while (ancestor !== undefined && !test(ancestor)) ancestor = ancestor.parent;
  return ancestor;
}

export const isWithin = (inner: Syntax, outer: Syntax): boolean =>
  inner === outer || enclosing(inner, (ancestor) => ancestor === outer) !== undefined;

/** Returns the function that a node is in, or else its module. */
export const ownerOf = (node: Syntax): Syntax =>
  enclosing(node, (ancestor) => isFunction(ancestor) || ancestor.parent === undefined) ?? node;

export const usesThis = (node: Syntax): boolean => node.type === 'ThisExpression' || node.children.some(usesThis);

const BRANCHES = /^((If|Switch|While|DoWhile|For|ForIn|ForOf)Statement|(Conditional|Logical)Expression|CatchClause)$/;

/** Returns the outermost condition or loop around a node, within its function. */
export function branchOf(node: Syntax): Syntax | undefined {
  const found = enclosing(node, (ancestor) => isFunction(ancestor) || BRANCHES.test(ancestor.type));
  return found === undefined || isFunction(found) ? undefined : (branchOf(found) ?? found);
}

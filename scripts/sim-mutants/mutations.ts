/** Lists the small mistakes that can be made in a module. */
import { parseSync } from 'rolldown/utils';
import { asNode, lineOf, type Node } from '../verify/syntax.ts';

/** Replaces `old` with `new`. If `old` occurs more than once, the occurrence nearest to the position is replaced. */
export interface Mutation {
  readonly id: string;
  /** Relative to the repository. */
  readonly file: string;
  readonly line?: number;
  readonly column?: number;
  readonly old: string;
  readonly new: string;
  /** Replaces CI's seeds for a known mutation: the number of seeds of each simulation. */
  readonly searches?: Readonly<Record<string, number>>;
}

const OPERATORS: Readonly<Record<string, string>> = {
  '<': '<=',
  '<=': '<',
  '>': '>=',
  '>=': '>',
  '===': '!==',
  '!==': '===',
  '+': '-',
  '-': '+',
};
/** Assertions, validation and logging do not decide what is saved, delivered or acknowledged. */
const REPORTING = /^(assert|must|optionInvalid)|\blog\.\w+$/;

export function mutationsOf(file: string, source: string): Mutation[] {
  const found: Mutation[] = [];
  const text = (node: unknown): string => source.slice((node as Node).start, (node as Node).end);
  const isReporting = (node: Node | undefined): boolean =>
    node?.type === 'CallExpression' && REPORTING.test(text(node['callee']));

  /** Whether a statement only reports, or rejects an invalid option. */
  function onlyReports(node: Node | undefined): boolean {
    if (node?.type === 'IfStatement') return node['alternate'] === null && onlyReports(asNode(node['consequent']));
    return isReporting(asNode(node?.[node.type === 'ThrowStatement' ? 'argument' : 'expression']) ?? node);
  }

  function replace(target: unknown, replacement: string): void {
    const { start } = target as Node;
    const [line, column] = [lineOf(source, start), start - source.lastIndexOf('\n', start)];
    found.push({ id: `${file}:${line}:${column}`, file, line, column, old: text(target), new: replacement });
  }

  function mutate(node: Node): void {
    const { type, left, right, operator, test } = node;
    const swapped = OPERATORS[operator as string];
    if (type === 'BinaryExpression' && swapped !== undefined) replace(node, `${text(left)} ${swapped} ${text(right)}`);
    if (type === 'LogicalExpression' && operator !== '??') for (const kept of [left, right]) replace(node, text(kept));
    if (type === 'IfStatement' || type === 'ConditionalExpression')
      for (const constant of ['true', 'false']) replace(test, constant);
    if (type === 'ExpressionStatement' && !text(node).startsWith('super(')) replace(node, ';');
  }

  function visit(value: unknown, isInFunction: boolean): void {
    const node = asNode(value);
    if (node === undefined || node.type === 'ThrowStatement' || onlyReports(node)) return;
    if (isInFunction) mutate(node);
    for (const child of Object.values(node).flat()) visit(child, isInFunction || node.type.includes('Function'));
  }

  visit(parseSync(file, source, { sourceType: 'module' }).program, false);
  return found;
}

/** Returns the offset of the mutation's text. @throws if the source does not contain it */
export function locate(source: string, mutation: Mutation): number {
  const { id, file, old, line = 1, column = 1 } = mutation;
  const starts: number[] = [];
  for (let at = source.indexOf(old); at !== -1; at = source.indexOf(old, at + 1)) starts.push(at);
  const distance = (at: number): number =>
    Math.abs(lineOf(source, at) - line) * source.length + Math.abs(at - source.lastIndexOf('\n', at) - column);
  const [start] = starts.sort((a, b) => distance(a) - distance(b));
  if (start === undefined)
    throw new Error(`${file} does not contain ${JSON.stringify(old)}. Update the mutation ${id}.`);
  return start;
}

/**
 * Puts all mutants of a module into its source, each behind a switch. One thread then runs them all with optimized code.
 *
 * @paper Untch, Offutt and Harrold: Mutation analysis using mutant schemata (ISSTA 1993)
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseSync } from 'rolldown/utils';
import { asNode, type Node } from '../verify/syntax.ts';
import { ROOT } from '../workspace.ts';
import { locate, type Mutation } from './mutations.ts';

const STATEMENT = /^(Expression|If|For|ForOf|While|Return|Try|Switch|Block)Statement$/;
const VALUE = /^(Binary|Logical|Conditional)Expression$/;
/** Assignments, and calls other than well-known queries. */
const SIDE_EFFECT =
  /\+\+|--|[^=!<>]=[^=]|\b(await|yield|delete|new)\b|[.>\]]\(|\b(?!(has|includes|startsWith|is[A-Z]\w*)\()\w+\(/;

/** The smallest expression or statement that contains a mutation, and that a choice of two can replace. */
interface Site {
  readonly index: number;
  readonly kind: 'statement' | 'condition' | 'value';
  readonly start: number;
  readonly end: number;
  readonly mutated: string;
}

function siteOf(program: unknown, source: string, index: number, mutation: Mutation): Site {
  const from = locate(source, mutation);
  const to = from + mutation.old.length;
  let site: Site | undefined;
  function visit(value: unknown, parent?: Node): void {
    const node = asNode(value);
    if (node === undefined || node.start > from || node.end < to) return;
    const { type, start, end } = node;
    const isCondition = parent?.['test'] === node && parent.type !== 'SwitchCase';
    const kind = isCondition ? 'condition' : VALUE.test(type) ? 'value' : STATEMENT.test(type) && 'statement';
    if (kind !== false)
      site = { index, kind, start, end, mutated: source.slice(start, from) + mutation.new + source.slice(to, end) };
    for (const child of Object.values(node).flat()) visit(child, node);
  }
  visit(program);
  if (site === undefined) throw new Error(`The mutation ${mutation.id} is not inside a statement or a condition.`);
  return site;
}

function choice({ index, kind, mutated }: Site, original: string, isPure: boolean): string {
  if (kind === 'statement') return `{ if ($switches.enter(${index})) { ${mutated} } else { ${original} } }`;
  if (!isPure) return `($switches.enter(${index}) ? (${mutated}) : (${original}))`;
  const cast = kind === 'condition' ? '!!' : '';
  const compared = `$switches.compare(${index}, ${cast}(${original}), () => ${cast}(${mutated}))`;
  return `($switches.isActive(${index}) ? (${mutated}) : ${compared})`;
}

interface Options {
  /** Whether a constant condition counts as a change only if its value differs, although it drops side effects too. */
  readonly comparesConditions?: boolean;
}

/** Returns the instrumented sources, by URL. */
export function instrumentFiles(mutations: readonly Mutation[], options?: Options): Map<string, string> {
  const byPath = Map.groupBy(mutations.entries(), ([, { file }]) => join(ROOT, file));
  return new Map(
    [...byPath].map(([path, own]) => [pathToFileURL(path).href, instrument(readFileSync(path, 'utf8'), own, options)]),
  );
}

/** Returns a source that expects a `Switches` in the variable `$switches`. @param mutations with their indexes */
export function instrument(
  source: string,
  mutations: readonly (readonly [number, Mutation])[],
  { comparesConditions = false }: Options = {},
): string {
  const { program } = parseSync('module.ts', source, { sourceType: 'module' });
  const sites = mutations.map(([index, mutation]) => siteOf(program, source, index, mutation));
  sites.sort((a, b) => a.start - b.start || b.end - a.end);
  /** Consumes the sites in a range. Each site precedes those that it contains. */
  function rewrite(start: number, end: number): string {
    const site = sites[0];
    if (site === undefined || site.end > end) return source.slice(start, end);
    sites.shift();
    const isPure =
      (comparesConditions && /^(true|false)$/.test(site.mutated)) ||
      ![source.slice(site.start, site.end), site.mutated].some((text) => SIDE_EFFECT.test(text));
    return (
      source.slice(start, site.start) + choice(site, rewrite(site.start, site.end), isPure) + rewrite(site.end, end)
    );
  }
  return rewrite(0, source.length);
}

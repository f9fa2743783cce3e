import type { Subject } from '../subjects/subject.ts';
import { SUITES } from '../workloads/suites.ts';
import type { SuiteName } from '../workloads/workload.ts';
import type { Machine } from './machine.ts';
import { compare, ratiosSection } from './ratios.ts';
import { compact } from './report.ts';
import type { Document, Result } from './result.ts';

const KINDS = ['troupe', 'peer', 'limit'] as const;
/** The runs on one page must agree in these. */
const SHARED = ['cpu', 'cores', 'node', 'quick'] as const;

/** Renders docs/figures.md: one table per suite, with a row per result and a column per subject. */
export function figuresPage(runs: readonly Document[], subjects: readonly Subject[]): string {
  const results = latestRows(runs);
  const [first] = runs;
  if (first === undefined || results.length === 0) throw new Error('The runs contain no results.');
  const describe = (machine: Machine): string => SHARED.map((key) => machine[key]).join(', ');
  const other = runs.find(({ machine }) => describe(machine) !== describe(first.machine));
  if (other !== undefined)
    throw new Error(
      `Cannot combine runs from different conditions: ${describe(first.machine)} and ${describe(other.machine)}.`,
    );
  const ordered = KINDS.flatMap((kind) =>
    subjects.filter((each) => each.kind === kind && results.some(({ subject }) => subject === each.name)),
  );
  const suites = (Object.keys(SUITES) as SuiteName[]).filter((name) => results.some((it) => it.suite === name));
  const comparisons = compare(results);
  return `${[
    '# Figures',
    `${conditions(first.machine, runs)} \`node benchmarks/figures.ts\` generates this page.`,
    `Each subject runs in its own process and is warmed up first. The subjects of a workload take turns. A figure is the median of ${samplesOf(results)} samples, with their range. ` +
      'All cells of a row, and its ratios, come from one run. An empty cell was not measured, and a suite may have more workloads and peers than are shown. ' +
      'Compare figures within a row only. Even a ratio can differ severalfold between machines. ' +
      'The [benchmarks README](../benchmarks/README.md) describes the method and the peers.',
    ...(comparisons.length === 0 ? [] : ['## Ratios', '`npm run bench -- --headline`', ratiosSection(comparisons)]),
    ...suites.map((suite) => section(suite, results, ordered, first.machine)),
    '## Subjects',
    ordered.map(({ name, note }) => `- **${name}**: ${note}`).join('\n'),
  ].join('\n\n')}\n`;
}

/** A machine's speed changes between runs, so each row comes entirely from the last run that has it. */
export function latestRows(runs: readonly Document[]): readonly Result[] {
  const rows = runs.flatMap(({ results }) => [
    ...Map.groupBy(results, ({ suite, workload }) => `${suite} ${workload}`),
  ]);
  return [...new Map(rows).values()].flat();
}

function samplesOf(results: readonly Result[]): string {
  const samples = results.map((result) => result.samples);
  return [...new Set([Math.min(...samples), Math.max(...samples)])].join(' to ');
}

function conditions({ cpu, cores, memory, os, node, erl }: Machine, runs: readonly Document[]): string {
  const days = [...new Set(runs.map(({ machine }) => machine.date.slice(0, 10)))].sort();
  const when = days.length === 1 ? `on ${days[0]}` : `from ${days[0]} to ${days.at(-1)}`;
  const erlang = erl === null ? '' : `, Erlang/OTP ${erl}`;
  return `Measured ${when}: ${cpu}, ${cores} cores, ${Math.round(memory / 2 ** 30)} GiB, ${os}, Node ${node}${erlang}.`;
}

function section(
  suite: SuiteName,
  results: readonly Result[],
  ordered: readonly Subject[],
  { quick }: Machine,
): string {
  const own = results.filter((result) => result.suite === suite);
  const columns = ordered.filter(({ name }) => own.some((result) => result.subject === name));
  const workloads = SUITES[suite].filter(({ results: [main] }) => own.some((result) => result.workload === main?.name));
  const rows = workloads
    .flatMap((workload) => workload.results)
    .map(({ name, unit }) => {
      const cells = columns.map((subject) => {
        const found = own.find((result) => result.workload === name && result.subject === subject.name);
        if (found === undefined) return '';
        const { min, median, max } = found;
        return min === max ? compact(median) : `${compact(median)} (${compact(min)}–${compact(max)})`;
      });
      return row([`\`${name}\`, ${unit}`, ...cells]);
    });
  return [
    `## ${suite}\n`,
    `\`npm run bench -- ${suite}${quick ? ' --quick' : ''}\`\n`,
    row(['', ...columns.map(({ name }) => name)]),
    row(['---', ...columns.map(() => '---:')]),
    ...rows,
    '',
    ...workloads.map(({ name, about, results: [main] }) => `- \`${main?.name ?? name}\`: ${about}`),
  ].join('\n');
}

function row(cells: readonly string[]): string {
  return `| ${cells.join(' | ')} |`;
}

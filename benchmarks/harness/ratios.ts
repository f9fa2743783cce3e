/** Computes the headline ratios, and renders them for docs/figures.md. */
import { HEADLINES, type Headline } from '../workloads/headlines.ts';
import { SUITES } from '../workloads/suites.ts';
import type { Result } from './result.ts';

/** How many times better Troupe's median is than the peer's, in the row that `label` names. */
export interface Ratio {
  readonly value: number;
  /** The lowest and highest ratio among the pairs of samples. */
  readonly min: number;
  readonly max: number;
  readonly label: string;
}

/** A headline with the extremes of its suite. They are the same object if there is only one ratio. */
export interface Comparison {
  readonly title: string;
  /** The peer's title, marked if only the peer uses sockets. */
  readonly peer: string;
  readonly lowest: Ratio;
  readonly highest: Ratio;
}

/** The path of the chart, relative to `docs/`. */
export const CHART_PATH = 'images/ratios.svg';
/** Follows the name of a peer that is behind sockets while Troupe is not. */
export const SOCKETS_MARK = '†';

/** Returns the headlines that have been measured. Each row of `results` must come from one run. */
export function compare(results: readonly Result[]): readonly Comparison[] {
  return HEADLINES.flatMap((headline) => {
    const ratios = ratiosOf(results, headline).sort((a, b) => a.value - b.value);
    const [lowest, highest] = [ratios[0], ratios.at(-1)];
    const { title, peerTitle, onlyPeerUsesSockets } = headline;
    const peer = onlyPeerUsesSockets === true ? `${peerTitle} ${SOCKETS_MARK}` : peerTitle;
    return lowest === undefined || highest === undefined ? [] : [{ title, peer, lowest, highest }];
  });
}

/** Compares the main result of each workload. */
function ratiosOf(results: readonly Result[], { suite, subjects, peer }: Headline): Ratio[] {
  return SUITES[suite].flatMap(({ results: [main] }) => {
    const row = results.filter((each) => each.suite === suite && each.workload === main?.name);
    const theirs = row.find(({ subject }) => subject === peer);
    if (theirs === undefined) return [];
    return row
      .filter(({ subject }) => subjects.includes(subject))
      .map((ours) => {
        const variant = ours.subject === subjects[0] ? '' : `, \`${ours.subject}\``;
        const label = `\`${ours.workload}\`${variant}`;
        return main?.better === 'lower' ? ratioOf(theirs, ours, label) : ratioOf(ours, theirs, label);
      });
  });
}

export function ratioOf(a: Result, b: Result, label: string): Ratio {
  return { value: a.median / b.median, min: a.min / b.max, max: a.max / b.min, label };
}

const rounded = (value: number): number => Number(value.toPrecision(2));

/** Whether the range includes 1 as it is printed. */
const includesOne = ({ min, max }: Ratio): boolean => rounded(min) <= 1 && rounded(max) >= 1;

/** Formats a ratio, with a mark if its range includes 1. */
export const marked = (ratio: Ratio): string => `${includesOne(ratio) ? '≈' : ''}${times(ratio.value)}`;

/** Formats a ratio with two significant digits. */
export function times(value: number): string {
  return `${rounded(value)}×`;
}

/** Returns the chart, the table and its notes as Markdown. */
export function ratiosSection(comparisons: readonly Comparison[]): string {
  const cell = (ratio: Ratio) => `**${marked(ratio)}** ${ratio.label}`;
  const table = [
    '| Workloads | Compared with | Lowest | Highest |',
    '| --- | --- | --- | --- |',
    ...comparisons.map(
      ({ title, peer, lowest, highest }) =>
        `| ${title} | ${peer} | ${cell(lowest)} | ${highest === lowest ? 'the only workload' : cell(highest)} |`,
    ),
  ];
  return [
    'Each row shows the worst and the best workload for Troupe, among all that both sides run. For example, 2× means that Troupe did twice as much work a second as the peer in the same run, or took half the time. For `active-bytes`, it means half the memory.',
    `![The ratios of the following table on a logarithmic scale](${CHART_PATH})`,
    table.join('\n'),
    ...footnotes(table.join()),
  ].join('\n\n');
}

/** Explains the marks that a table uses. */
export function footnotes(table: string): string[] {
  return [
    '≈ The samples overlap, so neither side is clearly better.',
    `${SOCKETS_MARK} The peer is a server behind loopback sockets, which favours Troupe.`,
  ].filter((note) => table.includes(note.charAt(0)));
}

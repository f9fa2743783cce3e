/** Computes the headline ratios, and renders them for the README and docs/figures.md. */
import { type Case, casesOf, HEADLINES, type Headline, subjectsOf } from '../workloads/headlines.ts';
import { findWorkload } from '../workloads/suites.ts';
import type { Document } from './result.ts';
import { acrossRuns } from './statistics.ts';

/** Troupe's speed divided by the peer's, under the conditions that `label` names. */
export interface Ratio {
  readonly value: number;
  /** The lowest and highest ratio among the runs. For a single run, among its pairs of samples. */
  readonly min: number;
  readonly max: number;
  readonly label: string;
}

/** A headline with at least one measured case. */
export interface Comparison {
  readonly title: string;
  /** The peer's title, marked if only the peer uses sockets. */
  readonly peer: string;
  readonly best: Ratio | undefined;
  readonly ordinary: Ratio | undefined;
}

/** The path of the chart, relative to `docs/`. */
export const CHART_PATH = 'images/ratios.svg';
/** Follows the name of a peer that is behind sockets while Troupe is not. */
export const SOCKETS_MARK = '†';

/** Returns the headlines that the runs have measured. Each ratio is the median over the runs that have both subjects. */
export function compare(runs: readonly Document[]): readonly Comparison[] {
  return HEADLINES.map((headline) => ({
    title: headline.title,
    peer: headline.onlyPeerUsesSockets === true ? `${headline.peerTitle} ${SOCKETS_MARK}` : headline.peerTitle,
    best: headline.best && ratioOf(runs, headline, headline.best),
    ordinary: headline.ordinary && ratioOf(runs, headline, headline.ordinary),
  })).filter(({ best, ordinary }) => best !== undefined || ordinary !== undefined);
}

/** Returns the arguments of `npm run bench` for each headline case that the runs lack. */
export function unmeasured(runs: readonly Document[]): readonly string[] {
  return HEADLINES.flatMap((headline) =>
    casesOf(headline)
      .filter((each) => ratioOf(runs, headline, each) === undefined)
      .map(({ workload }) => `${headline.suite} --headline --workload ${workload}`),
  );
}

function ratioOf(runs: readonly Document[], headline: Headline, measured: Case): Ratio | undefined {
  const { suite } = headline;
  const { workload, label } = measured;
  const isCost = findWorkload(suite, workload).results[0]?.better === 'lower';
  const ratios = runs.flatMap(({ results }) => {
    const [ours, theirs] = subjectsOf(headline, measured).map((subject) =>
      results.find((each) => each.suite === suite && each.workload === workload && each.subject === subject),
    );
    if (ours === undefined || theirs === undefined) return [];
    const [a, b] = isCost ? [theirs, ours] : [ours, theirs];
    return [{ min: a.min / b.max, median: a.median / b.median, max: a.max / b.min }];
  });
  if (ratios.length === 0) return undefined;
  const { min, median, max } = acrossRuns(ratios);
  return { value: median, min, max, label };
}

const rounded = (value: number): number => Number(value.toPrecision(2));

/** Whether the range includes 1 as it is printed. */
const includesOne = (ratio: Ratio | undefined): boolean =>
  ratio !== undefined && rounded(ratio.min) <= 1 && rounded(ratio.max) >= 1;

/** Formats a ratio, with a mark if its range includes 1. */
export const marked = (ratio: Ratio): string => `${includesOne(ratio) ? '≈' : ''}${times(ratio.value)}`;

/** Formats a ratio with two significant digits. */
export function times(value: number): string {
  return `${rounded(value)}×`;
}

/** Returns the chart, the table and its notes as Markdown. `docs` is the path from the page to `docs/`. */
export function ratiosSection(comparisons: readonly Comparison[], docs: string): string {
  const cell = (ratio: Ratio | undefined) =>
    ratio === undefined
      ? ''
      : `**${marked(ratio)}** (${times(ratio.min).slice(0, -1)}–${times(ratio.max)}) ${ratio.label}`;
  const table = [
    '| Workload | Compared with | Best case | Ordinary case |',
    '| --- | --- | --- | --- |',
    ...comparisons.map(
      ({ title, peer, best, ordinary }) => `| ${title} | ${peer} | ${cell(best)} | ${cell(ordinary)} |`,
    ),
  ];
  const sockets = `${SOCKETS_MARK} The peer is a server behind loopback sockets, while Troupe runs in the client's process. This favours Troupe.`;
  return [
    "Each figure is Troupe's speed divided by the peer's in the same run, with its range. Troupe is faster above 1×, and slower below it.",
    `![The ratios of the following table on a logarithmic scale](${docs}${CHART_PATH})`,
    table.join('\n'),
    ...(comparisons.some(({ best, ordinary }) => includesOne(best) || includesOne(ordinary))
      ? ['≈ The range includes 1, so the measurement does not show which is faster.']
      : []),
    ...(comparisons.some(({ peer }) => peer.endsWith(SOCKETS_MARK)) ? [sockets] : []),
  ].join('\n\n');
}

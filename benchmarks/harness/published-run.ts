/** Reads the figures back from docs/figures.md, so that a run of a few workloads can replace only their rows. */
import type { SuiteName } from '../workloads/workload.ts';
import type { Machine } from './machine.ts';
import type { Document, Result } from './result.ts';

const CONDITIONS =
  /^Measured (?:on|from) (\S{10}).*?: (.+), (\d+) cores, (\d+) GiB, (.+), Node (v[\d.]+\d)(?:, Erlang\/OTP (\d+))?\./m;
const SAMPLES = /the median of (\d+)(?: to (\d+))? samples/;
const MULTIPLIERS: Readonly<Record<string, number>> = { k: 1e3, M: 1e6, G: 1e9 };

/**
 * Returns the figures of a page that `figuresPage` wrote, rounded as the page shows them.
 *
 * @throws Error if the page does not state its conditions.
 */
export function publishedRun(page: string): Document {
  const [, date, cpu, cores, memory, os, node, erl] = CONDITIONS.exec(page) ?? [];
  const [, fewest, most = fewest] = SAMPLES.exec(page) ?? [];
  if (date === undefined || cpu === undefined || os === undefined || node === undefined || fewest === undefined)
    throw new Error('The page of figures does not state how they were measured. Generate it from a full run.');
  const machine: Machine = {
    cpu,
    cores: Number(cores),
    memory: Number(memory) * 2 ** 30,
    os,
    node,
    erl: erl ?? null,
    date,
    commit: null,
    quick: page.includes(' --quick`'),
  };
  // The page gives only the range of the numbers of samples.
  const results = page
    .split('\n## ')
    .flatMap(figuresOf)
    .map((figure, index) => ({ ...figure, samples: Number(index % 2 === 0 ? fewest : most) }));
  return { machine, results };
}

function figuresOf(section: string): Omit<Result, 'samples'>[] {
  const lines = section.split('\n');
  const suite = lines[0] as SuiteName;
  const cellsOf = (line: string): string[] =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim());
  const [header = [], , ...rows] = lines.filter((line) => line.startsWith('|')).map(cellsOf);
  if (header[0] !== '') return [];
  return rows.flatMap(([title = '', ...cells]) => {
    const [, workload = '', unit = ''] = /^`(.+)`, (.+)$/.exec(title) ?? [];
    return cells.flatMap((cell, column) => {
      const [median, min = median, max = median] = cell.match(/[\d.]+[kMG]?/g)?.map(expand) ?? [];
      if (median === undefined) return [];
      return [
        {
          suite,
          workload,
          subject: header[column + 1] as string,
          unit,
          min: min as number,
          median,
          max: max as number,
        },
      ];
    });
  });
}

/** The inverse of `compact`. */
function expand(figure: string): number {
  return Number.parseFloat(figure) * (MULTIPLIERS[figure.slice(-1)] ?? 1);
}

/** `npm run sim:coverage`: prints the share of the shipped lines that the packaged simulations execute. */
import { once } from 'node:events';
import type { Profiler } from 'node:inspector';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';
import { SIMULATION_NAMES } from '../../packages/tools/simulations/src/registry.ts';
import { isTestMaterial, ROOT, readPackages } from '../workspace.ts';
import { linesOf } from './lines.ts';
import type { Job } from './worker.ts';

const USAGE = `Usage: npm run sim:coverage -- [SIMULATION ...] [--seeds N] [--files] [--json]

Runs seeds of the packaged simulations, and prints the share of lines that they execute, by package.

  --seeds N  the seeds of each simulation (default: 20, but 60 of stack and 80 of standalone)
  --files    also lists the files of the services, by their missed lines
  --json     prints JSON, in which "service" is the share over all service code`;

const SEEDS_DEFAULT = 20;
/** Each seed of these runs only one or two services. */
const MORE_SEEDS: Readonly<Record<string, number>> = { stack: 60, standalone: 80 };
const PROGRESS_SEEDS = 10;
const THREADS_MAX = 8;
const YOUNG_MEGABYTES = 192;
const SERVICE = /\/(src\/service|(durable|entity|workflow|queue|cache|service-kit|replication)\/src)\//;
/** The adapters for external servers, which a simulation replaces. */
const ADAPTERS =
  /\/(lock\/src\/service\/(redis|etcd|zookeeper|external|connect|real-time)|(entity\/src\/store|commit\/src\/service)\/postgres)/;

interface Count {
  readonly executed: number;
  readonly lines: number;
}

const shareOf = ({ executed, lines }: Count): number => Number((executed / Math.max(1, lines)).toFixed(3));
const sum = (counts: readonly Count[]): Count => ({
  executed: counts.reduce((total, { executed }) => total + executed, 0),
  lines: counts.reduce((total, { lines }) => total + lines, 0),
});

/** Yields every seed once, and prints the progress. */
function* jobsOf(names: readonly string[], seeds: number | undefined): Generator<Job> {
  for (const simulation of names) {
    const count = seeds ?? MORE_SEEDS[simulation] ?? SEEDS_DEFAULT;
    for (let seed = 0; seed < count; seed++) {
      if (seed % PROGRESS_SEEDS === 0) console.error(`${simulation}: ${seed} of ${count} seeds`);
      yield { simulation, seed };
    }
  }
}

/** Takes jobs on a new thread until none is left, and returns that thread's coverage by URL. */
async function simulate(jobs: Iterable<Job>): Promise<Map<string, Profiler.FunctionCoverage[]>> {
  const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_MEGABYTES };
  await using worker = new Worker(new URL('./worker.ts', import.meta.url), { resourceLimits });
  const ask = async (job: Job | null): Promise<unknown> => {
    worker.postMessage(job);
    return (await once(worker, 'message'))[0];
  };
  for (const job of jobs) await ask(job);
  const scripts = (await ask(null)) as Profiler.ScriptCoverage[];
  return new Map(scripts.map(({ url, functions }) => [url, functions]));
}

async function measure(names: readonly string[], seeds: number | undefined): Promise<(Count & { path: string })[]> {
  const jobs = jobsOf(names.length > 0 ? names : SIMULATION_NAMES, seeds);
  const length = Math.min(availableParallelism(), THREADS_MAX);
  const threads = await Promise.all(Array.from({ length }, () => simulate(jobs)));
  return readPackages()
    .flatMap(({ sources }) => sources)
    .filter(
      ({ path }) =>
        !isTestMaterial(path) && !/\/(sim|simulations|testing)\/|\.d\.ts$/.test(path) && !ADAPTERS.test(path),
    )
    .map(({ path, text }) => {
      const url = pathToFileURL(join(ROOT, path)).href;
      const { executed, missed } = linesOf(text, ...threads.map((thread) => thread.get(url) ?? []));
      return { path, executed: executed.length, lines: executed.length + missed.length };
    })
    .filter(({ lines }) => lines > 0);
}

const flag = { type: 'boolean' } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seeds: { type: 'string' }, files: flag, json: flag, help: flag },
});
if (values.help === true || !/^[1-9]\d*$/.test(values.seeds ?? '1')) {
  console.log(USAGE);
  process.exit(values.help === true ? 0 : 2);
}

const files = await measure(positionals, values.seeds === undefined ? undefined : Number(values.seeds));
const parts = Map.groupBy(files, ({ path }) => path.replace(/^.*?([^/]+)\/src(\/service(?=\/))?.*/, '$1$2'));
const serviceFiles = files.filter(({ path }) => SERVICE.test(path));
const rows = [...parts].map(([name, counts]): [string, Count] => [name, sum(counts)]);
if (values.json === true) {
  const packages = Object.fromEntries(rows.map(([name, count]) => [name, { ...count, share: shareOf(count) }]));
  console.log(JSON.stringify({ service: shareOf(sum(serviceFiles)), packages }, null, 2));
} else {
  const byMissed = serviceFiles.toSorted((a, b) => a.lines - a.executed - (b.lines - b.executed));
  if (values.files === true) rows.unshift(...byMissed.map((file): [string, Count] => [file.path, file]));
  for (const [name, count] of [...rows, ['all services', sum(serviceFiles)] as const])
    console.log(
      `${(100 * shareOf(count)).toFixed(0).padStart(3)}% of ${String(count.lines).padStart(5)} lines  ${name}`,
    );
}

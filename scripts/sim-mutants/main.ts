/** `npm run sim:mutants`: measures which mistakes in the services the seeds of CI catch. */
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { Worker } from 'node:worker_threads';
import PQueue from 'p-queue';
import { RandomChooser } from '../../packages/sim/src/choices/random-chooser.ts';
import { ROOT, readPackages } from '../workspace.ts';
import { applyMutation, type Mutation, mutationsOf } from './mutations.ts';
import { isTarget, simulationsOf } from './targets.ts';
import type { Job, Progress } from './worker.ts';

const USAGE = `Usage: npm run sim:mutants -- [FILTER ...] [--sample N] [--seed S] [--file FILE] [--workers N] [--list] [--json]

Applies one mutation at a time to the services, and runs the related simulations with the seeds of CI.

  FILTER       keeps the mutations whose id or file contains this text
  --sample N   the number of random mutations (default: 10)
  --seed S     selects the sample (default: 0)
  --file FILE  applies known mutations instead, from a JSON list of { id, file, old, new }
  --workers N  the mutations that run concurrently (default: one for each CPU core)
  --list       prints the mutations in the form that --file reads, and runs nothing
  --json       prints JSON with the lists "caught" and "survived"

Exits with 1 if a known mutation survives, and with 2 after an error.`;

/** A seed that takes this long is in an endless loop. */
const STALL_SECONDS = 120;
const RESOURCE_LIMITS = { maxYoungGenerationSizeMb: 192, maxOldGenerationSizeMb: 2_048 };

/** Resolves with the first seed that fails. */
function simulate(job: Job): Promise<Progress | undefined> {
  const worker = new Worker(new URL('./worker.ts', import.meta.url), {
    workerData: job,
    resourceLimits: RESOURCE_LIMITS,
  });
  let last: Progress | undefined;
  const fail = (failure: string): void => {
    last = { simulation: job.simulations[0] as string, seed: 0, ...last, failure };
    void worker.terminate();
  };
  const watchdog = setTimeout(fail, 1_000 * STALL_SECONDS, `the seed did not finish in ${STALL_SECONDS} seconds`);
  worker.on('error', (error) => fail(String(error)));
  worker.on('message', (progress: Progress) => {
    last = { ...last, ...progress };
    watchdog.refresh();
  });
  return new Promise((resolve) =>
    worker.on('exit', () => {
      clearTimeout(watchdog);
      resolve(last?.failure === undefined ? undefined : last);
    }),
  );
}

function jobOf(mutation: Mutation): Job {
  const simulations = simulationsOf(mutation.file);
  if (simulations.length === 0) throw new Error(`No simulation is listed for ${mutation.file}. Add one to targets.ts.`);
  const path = join(ROOT, mutation.file);
  const source = applyMutation(readFileSync(path, 'utf8'), mutation);
  return { simulations, mutated: { url: pathToFileURL(path).href, source } };
}

/** A failure counts only if its seed passes without the mutation. */
async function test(mutation: Mutation, job: Job): Promise<Mutation & Partial<Progress>> {
  const found = await simulate(job);
  const control = found && (await simulate({ simulations: [found.simulation], seed: found.seed }));
  if (control !== undefined)
    throw new Error(`Seed ${control.seed} of ${control.simulation} fails without a mutation: ${control.failure}`);
  console.error(`${found === undefined ? 'survived' : 'caught'}: ${mutation.id}`);
  return { ...mutation, ...found };
}

function readKnown(path: string): Mutation[] {
  const list: unknown = JSON.parse(readFileSync(path, 'utf8'));
  const isMutation = (each: Partial<Mutation> | null): boolean =>
    [each?.id, each?.file, each?.old, each?.new].every((field) => typeof field === 'string') && each?.old !== '';
  if (!Array.isArray(list) || !list.every(isMutation))
    throw new Error(`Expected ${path} to be a list of { id, file, old, new }.`);
  return list;
}

function draw(isSelected: (mutation: Mutation) => boolean, count: number, seed: number): Mutation[] {
  const sources = readPackages().flatMap((each) => each.sources);
  const all = sources.flatMap(({ path, text }) => (isTarget(path) ? mutationsOf(path, text) : [])).filter(isSelected);
  const random = new RandomChooser(seed);
  const length = Math.min(count, all.length);
  return Array.from({ length }, () => all.splice(random.choose('mutation', all.length), 1)).flat();
}

function integer(name: string, text: string, min: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min) return Number(text);
  throw new Error(`Expected --${name} to be an integer of at least ${min}, got '${text}'.`);
}

function describe({ id, old, new: replacement, simulation, seed, failure }: Mutation & Partial<Progress>): string {
  const [before, after] = [old, replacement].map((text) => text.replace(/\s+/g, ' '));
  const cause = failure === undefined ? '' : `\n    ${simulation}, seed ${seed}: ${failure}`;
  return `  ${id}\n    - ${before}\n    + ${after}${cause}`;
}

async function main(): Promise<void> {
  const [flag, text] = [{ type: 'boolean' }, { type: 'string' }] as const;
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { sample: text, seed: text, file: text, workers: text, list: flag, json: flag, help: flag },
  });
  if (values.help === true) return console.log(USAGE);
  const { sample = '10', seed = '0', workers = `${availableParallelism()}`, file: known } = values;
  const isSelected = ({ id, file }: Mutation): boolean =>
    positionals.length === 0 || positionals.some((filter) => id.includes(filter) || file.includes(filter));
  const mutations =
    known === undefined
      ? draw(isSelected, integer('sample', sample, 1), integer('seed', seed, 0))
      : readKnown(known).filter(isSelected);
  if (mutations.length === 0) throw new Error(`No mutation matches '${positionals.join(' ')}'.`);
  if (values.list === true) return console.log(JSON.stringify(mutations, null, 2));
  const tests = mutations.map((mutation) => test.bind(undefined, mutation, jobOf(mutation)));
  const results = await new PQueue({ concurrency: integer('workers', workers, 1) }).addAll(tests);
  const { caught = [], survived = [] } = Object.groupBy(results, ({ failure }) => (failure ? 'caught' : 'survived'));
  if (values.json === true) console.log(JSON.stringify({ caught, survived }, null, 2));
  else
    for (const [name, list] of Object.entries({ caught, survived }))
      console.log([`${name}: ${list.length} of ${results.length}`, ...list.map(describe)].join('\n'));
  if (known !== undefined && survived.length > 0) process.exitCode = 1;
}

await main().catch((error: Error) => {
  console.error(error.message);
  process.exit(2);
});

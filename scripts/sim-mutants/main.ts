/** `npm run sim:mutants`: measures which mistakes in the services the seeds of CI catch. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { RandomChooser } from '../../packages/testing/sim/src/choices/random-chooser.ts';
import { COMPILE_CACHE } from '../run-tool.ts';
import { readPackages } from '../workspace.ts';
import { describeGaps, findGaps } from './gaps.ts';
import { findAlarms } from './harmless.ts';
import { type Mutation, mutationsOf } from './mutations.ts';
import { begin, type Failure, type Mutant, type Progress, Search } from './search.ts';
import { isTarget, simulationsOf } from './targets.ts';

const USAGE = `Usage: npm run sim:mutants -- [FILTER ...] [OPTION ...]

Applies one mutation at a time to the services, and runs the related simulations with the seeds of CI.

  FILTER               keeps the mutations whose id or file contains this text
  --sample N           the number of random mutations (default: 10, or all with --gaps)
  --seed S             selects the sample (default: 0)
  --file FILE          applies known mutations instead, from a JSON list of { id, file, old, new }
  --harmless           applies all changes of --file at once, and lists the seeds that fail
  --simulation NAME=N  runs N seeds of this simulation or module instead of CI's, and can be repeated
  --gaps               runs each seed only once, and lists the mutations that would change no value
  --results FILE       saves the results after each seed, and resumes from them
  --workers N          the seeds that run concurrently (default: one for each CPU core)
  --list               prints the mutations in the form that --file reads, and runs nothing
  --json               prints JSON with the lists "caught" and "survived", "gaps" or "alarms"

Exits with 1 if a known mutation survives or a harmless change fails a seed. Exits with 2 after an error, or if a seed
fails without a mutation.`;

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
  if (count >= all.length) return all;
  return Array.from({ length: count }, () => all.splice(random.choose('mutation', all.length), 1)).flat();
}

function integer(name: string, text: string, min: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min) return Number(text);
  throw new Error(`Expected --${name} to be an integer of at least ${min}, got '${text}'.`);
}

function resume(path: string | undefined, mutations: readonly Mutation[]): Progress {
  if (path === undefined || !existsSync(path)) return begin(mutations);
  const saved: Progress = JSON.parse(readFileSync(path, 'utf8'));
  const keyOf = (list: readonly Mutation[] = []): string => JSON.stringify(list, ['id', 'old', 'new']);
  if (keyOf(saved.mutants) !== keyOf(mutations))
    throw new Error(`${path} has the results of other mutations. Delete it, or name another file.`);
  return saved;
}

function describe({ id, old, new: replacement, seeds, caught }: Mutant): string {
  const [before, after] = [old, replacement].map((text) => text.replace(/\s+/g, ' '));
  const outcome =
    caught === undefined
      ? `${seeds.reached} seeds reach it, it changes a value in ${seeds.changed}, and the events in ${seeds.diverged}`
      : `${caught.simulation}, seed ${caught.seed}: ${caught.failure}`;
  return `  ${id}\n    - ${before}\n    + ${after}\n    ${outcome}`;
}

function searchOf(option: string): [simulation: string, seeds: number] {
  const [, name, seeds] = /^(.+)=([1-9]\d*)$/.exec(option) ?? [];
  if (name === undefined) throw new Error(`Expected --simulation to be NAME=SEEDS, got '${option}'.`);
  return [name, Number(seeds)];
}

interface Settings {
  readonly workers: number;
  readonly json?: boolean;
  readonly file?: string;
  readonly results?: string;
}

async function printAlarms(changes: readonly Mutation[], { workers, json }: Settings): Promise<void> {
  const alarms = await findAlarms(changes, workers, ({ simulation, seed }, count) =>
    console.error(`${simulation}, seed ${seed}: ${count} alarms`),
  );
  const lines = alarms.map(({ simulation, seed, failure }) => `${simulation}, seed ${seed}: ${failure}`);
  if (json === true) console.log(JSON.stringify({ alarms }, null, 2));
  else console.log([...lines, `alarms: ${alarms.length}, with ${changes.length} changes`].join('\n'));
  if (alarms.length > 0) process.exitCode = 1;
}

/** Returns the seeds that fail without a mutation. */
async function printGaps(mutations: readonly Mutation[], { workers, json }: Settings): Promise<Failure[]> {
  const { gaps, broken } = await findGaps(mutations, workers, ({ simulation, seed }, left) =>
    console.error(`${simulation}, seed ${seed}: ${left} gaps`),
  );
  if (json === true) console.log(JSON.stringify({ gaps }, null, 2));
  else console.log(`${describeGaps(gaps)}\ngaps: ${gaps.length} of ${mutations.length}`);
  return broken;
}

/** Returns the seeds that fail without a mutation. */
async function printMutants(mutations: readonly Mutation[], settings: Settings): Promise<Failure[]> {
  const { workers, json, file: known, results } = settings;
  const progress = resume(results, mutations);
  const { mutants, broken } = progress;
  await new Search(progress, known !== undefined).run(workers, ({ simulation, seed }) => {
    console.error(
      `${simulation}, seed ${seed}: ${mutants.filter(({ caught }) => caught).length} of ${mutants.length} caught`,
    );
    if (results === undefined) return;
    writeFileSync(`${results}.tmp`, JSON.stringify(progress, null, 2));
    renameSync(`${results}.tmp`, results);
  });
  const { caught = [], survived = [] } = Object.groupBy(mutants, (each) => (each.caught ? 'caught' : 'survived'));
  if (json === true) console.log(JSON.stringify({ caught, survived }, null, 2));
  else
    for (const [name, list] of Object.entries({ caught, survived }))
      console.log([`${name}: ${list.length} of ${mutants.length}`, ...list.map(describe)].join('\n'));
  if (known !== undefined && survived.length > 0) process.exitCode = 1;
  return broken;
}

async function main(): Promise<void> {
  const [flag, text] = [{ type: 'boolean' }, { type: 'string' }] as const;
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      sample: text,
      seed: text,
      file: text,
      simulation: { ...text, multiple: true },
      gaps: flag,
      harmless: flag,
      results: text,
      workers: text,
      list: flag,
      json: flag,
      help: flag,
    },
  });
  if (values.help === true) return console.log(USAGE);
  const { sample, seed = '0', workers = `${availableParallelism()}`, file: known, gaps = false } = values;
  if (gaps && values.results !== undefined) throw new Error('--gaps cannot resume. Leave out --results.');
  if (values.harmless === true && (known === undefined || gaps || values.results !== undefined))
    throw new Error('--harmless needs --file, and cannot be combined with --gaps or --results.');
  const isSelected = ({ id, file }: Mutation): boolean =>
    positionals.length === 0 || positionals.some((filter) => id.includes(filter) || file.includes(filter));
  const count = gaps && sample === undefined ? Infinity : integer('sample', sample ?? '10', 1);
  const searches = values.simulation && Object.fromEntries(values.simulation.map(searchOf));
  const selected =
    known === undefined ? draw(isSelected, count, integer('seed', seed, 0)) : readKnown(known).filter(isSelected);
  const mutations = selected.map((each): Mutation => ({ ...each, ...(searches && { searches }) }));
  if (mutations.length === 0) throw new Error(`No mutation matches '${positionals.join(' ')}'.`);
  if (values.list === true) return console.log(JSON.stringify(mutations, null, 2));
  const unlisted = mutations.find((each) => each.searches === undefined && simulationsOf(each.file).length === 0);
  if (unlisted) throw new Error(`No simulation is listed for ${unlisted.file}. Add one to targets.ts.`);
  Object.assign(process.env, COMPILE_CACHE);
  const settings = { ...values, workers: integer('workers', workers, 1) };
  if (values.harmless === true) return await printAlarms(mutations, settings);
  for (const broken of await (gaps ? printGaps : printMutants)(mutations, settings)) {
    console.error(`Seed ${broken.seed} of ${broken.simulation} fails without a mutation: ${broken.failure}`);
    process.exitCode = 2;
  }
}

await main().catch((error: Error) => {
  console.error(error.message);
  process.exit(2);
});

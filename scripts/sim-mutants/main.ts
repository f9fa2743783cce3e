/** `npm run sim:mutants`: measures which mistakes in the services the seeds of CI catch. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { RandomChooser } from '../../packages/sim/src/choices/random-chooser.ts';
import { COMPILE_CACHE } from '../run-tool.ts';
import { readPackages } from '../workspace.ts';
import { type Mutation, mutationsOf } from './mutations.ts';
import { begin, type Mutant, type Progress, Search } from './search.ts';
import { isTarget } from './targets.ts';

const USAGE = `Usage: npm run sim:mutants -- [FILTER ...] [OPTION ...]

Applies one mutation at a time to the services, and runs the related simulations with the seeds of CI.

  FILTER          keeps the mutations whose id or file contains this text
  --sample N      the number of random mutations (default: 10)
  --seed S        selects the sample (default: 0)
  --file FILE     applies known mutations instead, from a JSON list of { id, file, old, new }
  --results FILE  saves the results after each seed, and resumes from them
  --workers N     the seeds that run concurrently (default: one for each CPU core)
  --list          prints the mutations in the form that --file reads, and runs nothing
  --json          prints JSON with the lists "caught" and "survived"

Exits with 1 if a known mutation survives, and with 2 after an error or if a seed fails without a mutation.`;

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

async function main(): Promise<void> {
  const [flag, text] = [{ type: 'boolean' }, { type: 'string' }] as const;
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { sample: text, seed: text, file: text, results: text, workers: text, list: flag, json: flag, help: flag },
  });
  if (values.help === true) return console.log(USAGE);
  const { sample = '10', seed = '0', workers = `${availableParallelism()}`, file: known, results } = values;
  const isSelected = ({ id, file }: Mutation): boolean =>
    positionals.length === 0 || positionals.some((filter) => id.includes(filter) || file.includes(filter));
  const mutations =
    known === undefined
      ? draw(isSelected, integer('sample', sample, 1), integer('seed', seed, 0))
      : readKnown(known).filter(isSelected);
  if (mutations.length === 0) throw new Error(`No mutation matches '${positionals.join(' ')}'.`);
  if (values.list === true) return console.log(JSON.stringify(mutations, null, 2));
  const progress = resume(results, mutations);
  const { mutants, broken } = progress;
  Object.assign(process.env, COMPILE_CACHE);
  await new Search(progress, known !== undefined).run(integer('workers', workers, 1), ({ simulation, seed }) => {
    console.error(
      `${simulation}, seed ${seed}: ${mutants.filter(({ caught }) => caught).length} of ${mutants.length} caught`,
    );
    if (results === undefined) return;
    writeFileSync(`${results}.tmp`, JSON.stringify(progress, null, 2));
    renameSync(`${results}.tmp`, results);
  });
  const { caught = [], survived = [] } = Object.groupBy(mutants, (each) => (each.caught ? 'caught' : 'survived'));
  if (values.json === true) console.log(JSON.stringify({ caught, survived }, null, 2));
  else
    for (const [name, list] of Object.entries({ caught, survived }))
      console.log([`${name}: ${list.length} of ${mutants.length}`, ...list.map(describe)].join('\n'));
  for (const { simulation, seed, failure } of broken)
    console.error(`Seed ${seed} of ${simulation} fails without a mutation: ${failure}`);
  if (broken.length > 0) process.exitCode = 2;
  else if (known !== undefined && survived.length > 0) process.exitCode = 1;
}

await main().catch((error: Error) => {
  console.error(error.message);
  process.exit(2);
});

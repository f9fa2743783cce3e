/**
 * A step of CI and of a release. Runs seeds of `stack`, `standalone` and `replacement` for each service. All seeds share
 * this thread, because starting a simulator costs more than a few seeds. Arguments such as `stack` or `stack:cache`
 * select simulations.
 *
 * With `--lane core` or `--lane experimental`, as in CI, it runs only the first seeds of that lane's services. Otherwise
 * a service's seeds continue until its `sometimes` conditions are reached, and until they have found its injected bugs.
 */
import { parseArgs } from 'node:util';
import { guardCores } from '../../packages/testing/sim/src/guards/core-code.ts';
import { type ProcessRunOutcome, runProcesses } from '../../packages/testing/sim/src/index.ts';
import { chooserOf } from '../../packages/testing/sim/src/run/strategy.ts';
import type { ServiceSimulation } from '../../test/simulations/stack/focus.ts';
import type { ServiceBug } from '../../test/simulations/stack/method.bug.ts';
import { bugs as replacementBugs } from '../../test/simulations/stack/replacement.bug.ts';
import { bugs as stackBugs } from '../../test/simulations/stack/stack.bug.ts';
import { bugs as standaloneBugs } from '../../test/simulations/stack/standalone.bug.ts';
import { laneOf } from './lanes.ts';
import { SERVICE_SEEDS, seedsOf } from './simulations.ts';

const { values, positionals: selected } = parseArgs({ allowPositionals: true, options: { lane: { type: 'string' } } });
const isFull = values.lane === undefined;

// Some bugs mutate the services as they load.
if (isFull) for (const bug of [...stackBugs, ...standaloneBugs, ...replacementBugs]) bug.prepare?.();
const { MISTAKE_CONDITIONS } = await import('../../test/simulations/stack/mistakes.ts');
const replacement = await import('../../test/simulations/stack/replacement.ts');
const stack = await import('../../test/simulations/stack/stack.ts');
const standalone = await import('../../test/simulations/stack/standalone.ts');

const { count: SEEDS_MIN, max: SEEDS_MAX } = SERVICE_SEEDS;

function fail(message: string): void {
  console.error(message);
  process.exitCode = 1;
}

const run = (simulation: ServiceSimulation, seed: number): Promise<ProcessRunOutcome> =>
  runProcesses(simulation, chooserOf(seed, 'mixed'));

/** Returns the first seed in which the bug violates a property. An exception is a fault of the injection. */
async function findBug(simulation: ServiceSimulation, bug: ServiceBug, first: number): Promise<number> {
  const faulty = bug.inject(simulation);
  for (let seed = first; seed < first + SEEDS_MAX; seed++) {
    const { violation } = await run(faulty, seed);
    if (violation === undefined) continue;
    const report = violation.kind === 'error' ? fail : console.log;
    report(`${simulation.name}: with ${bug.id}, seed ${seed} fails '${violation.property}'`);
    return seed;
  }
  fail(`${simulation.name}: ${SEEDS_MAX} seeds did not find ${bug.id} (${bug.what}).`);
  return first;
}

/**
 * @param required The conditions that the seeds must reach.
 * @param reached Those that have been reached, also by the seeds of other services.
 */
async function check(
  simulation: ServiceSimulation,
  bugs: readonly ServiceBug[],
  required: readonly string[],
  reached: Set<string>,
): Promise<void> {
  const { name } = simulation;
  const first = name.includes(':') ? seedsOf(name).from : 0;
  const cpu = process.cpuUsage();
  const seeds = new Set(Array.from({ length: SEEDS_MIN }, (_, index) => first + index));
  if (isFull) for (const bug of bugs) seeds.add(await findBug(simulation, bug, first));
  const missing = (): string[] => (isFull ? required.filter((condition) => !reached.has(condition)) : []);
  const runSeed = async (seed: number): Promise<void> => {
    const { violation, ...outcome } = await run(simulation, seed);
    if (violation !== undefined)
      fail(`npx troupe sim ${name} --seed ${seed} fails '${violation.property}': ${violation.message}`);
    for (const condition of outcome.reached) reached.add(condition);
    // A repetition costs as much as a seed, so only one is checked.
    if (!name.includes(':') && seed === first && (await run(simulation, seed)).hash !== outcome.hash)
      fail(`${name}: seed ${seed} is not deterministic.`);
  };
  for (const seed of seeds) await runSeed(seed);
  for (let seed = first; seed < first + SEEDS_MAX && missing().length > 0; seed++) {
    if (!seeds.has(seed)) await runSeed(seed);
    seeds.add(seed);
  }
  if (missing().length > 0) fail(`${name}: ${SEEDS_MAX} seeds never reached: ${missing().join('; ')}.`);
  console.log(`${name}: seeds ${[...seeds].join(', ')} (${Math.round(process.cpuUsage(cpu).user / 1e6)} CPU seconds)`);
}

const isSelected = (name: string): boolean =>
  (isFull || laneOf(name) === values.lane) &&
  (selected.length === 0 || selected.some((each) => name === each || name.startsWith(`${each}:`)));

// Installing the guards for each run would discard optimized code.
guardCores();
for (const [{ default: whole, focused }, bugs] of [
  [stack, stackBugs],
  [standalone, standaloneBugs],
  [replacement, replacementBugs],
] as const) {
  const nameOf = ({ service }: ServiceBug): string => `${whole.name}:${service}`;
  for (const bug of bugs) if (!focused.some(({ name }) => name === nameOf(bug))) fail(`${nameOf(bug)} does not exist.`);
  // The seeds of any service can reach these. Each mistake is rare, so mistakes.long.test.ts forces them instead.
  const general = Object.entries(whole.sometimes ?? {}).filter(
    ([name]) => !MISTAKE_CONDITIONS.includes(name) && !focused.some(({ sometimes }) => sometimes?.[name]),
  );
  const reached = new Set<string>();
  for (const simulation of focused.filter(({ name }) => isSelected(name))) {
    const { name, sometimes = {} } = simulation;
    const own = bugs.filter((bug) => nameOf(bug) === name);
    const watched = { ...simulation, sometimes: { ...sometimes, ...Object.fromEntries(general) } };
    await check(watched, own, Object.keys(sometimes), reached);
  }
  // These seeds can combine two services.
  const required = general.map(([name]) => name);
  if (isSelected(whole.name)) await check(whole, [], required, reached);
}

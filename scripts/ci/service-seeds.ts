/**
 * A step of CI. Runs seeds of `stack` and `standalone` for each service, and checks that they find every injected bug.
 * All seeds share this thread, because starting and warming up a simulator costs more than a few seeds.
 *
 * No seed is picked in advance. A service's seeds continue until its `sometimes` conditions are reached, and they
 * include the seeds that find its bugs. Arguments such as `stack:cache` select simulations.
 */
import { guardCores } from '../../packages/sim/src/guards/core-code.ts';
import { type ProcessRunOutcome, runProcesses } from '../../packages/sim/src/index.ts';
import { chooserOf } from '../../packages/sim/src/run/strategy.ts';
import type { ServiceSimulation } from '../../packages/simulations/src/stack/focus.ts';
import type { ServiceBug } from '../../packages/simulations/src/stack/method.bug.ts';
import { MISTAKE_CONDITIONS } from '../../packages/simulations/src/stack/mistakes.ts';
import * as stack from '../../packages/simulations/src/stack/stack.ts';
import * as standalone from '../../packages/simulations/src/stack/standalone.ts';
import { bugs as stackBugs } from '../../packages/simulations/src/stack.bug.ts';
import { bugs as standaloneBugs } from '../../packages/simulations/src/standalone.bug.ts';
import { SERVICE_SEEDS, seedsOf } from './simulations.ts';

const { count: SEEDS_MIN, max: SEEDS_MAX } = SERVICE_SEEDS;

const selected = process.argv.slice(2);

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

async function check(simulation: ServiceSimulation, bugs: readonly ServiceBug[], first: number): Promise<void> {
  const { name, sometimes = {} } = simulation;
  const seeds = new Set(Array.from({ length: SEEDS_MIN }, (_, index) => first + index));
  for (const bug of bugs) seeds.add(await findBug(simulation, bug, first));
  const reached = new Set<string>();
  const missing = (): string[] => Object.keys(sometimes).filter((condition) => !reached.has(condition));
  const runSeed = async (seed: number): Promise<void> => {
    const { violation, ...outcome } = await run(simulation, seed);
    if (violation !== undefined)
      fail(`npx troupe sim ${name} --seed ${seed} fails '${violation.property}': ${violation.message}`);
    for (const condition of outcome.reached) reached.add(condition);
  };
  for (const seed of seeds) await runSeed(seed);
  for (let seed = first; seed < first + SEEDS_MAX && missing().length > 0; seed++) {
    if (!seeds.has(seed)) await runSeed(seed);
    seeds.add(seed);
  }
  if (missing().length > 0) fail(`${name}: ${SEEDS_MAX} seeds never reached: ${missing().join('; ')}.`);
  console.log(`${name}: seeds ${[...seeds].join(', ')}`);
}

// Installing the guards for each run would discard optimized code.
guardCores();
for (const [{ default: whole, focused }, bugs] of [
  [stack, stackBugs],
  [standalone, standaloneBugs],
] as const) {
  const nameOf = ({ service }: ServiceBug): string => `${whole.name}:${service}`;
  for (const bug of bugs) if (!focused.some(({ name }) => name === nameOf(bug))) fail(`${nameOf(bug)} does not exist.`);
  for (const [index, simulation] of focused.entries()) {
    if (selected.length > 0 && !selected.includes(simulation.name)) continue;
    await check(
      simulation,
      bugs.filter((bug) => nameOf(bug) === simulation.name),
      seedsOf(simulation.name, index).from,
    );
  }
  if (selected.length > 0 && !selected.includes(whole.name)) continue;
  // These seeds can combine two services. They must reach the conditions that belong to no service.
  // Each mistake is rare, so mistakes.long.test.ts forces them instead.
  const general = Object.entries(whole.sometimes ?? {}).filter(
    ([name]) => !MISTAKE_CONDITIONS.includes(name) && !focused.some(({ sometimes }) => sometimes?.[name]),
  );
  await check({ ...whole, sometimes: Object.fromEntries(general) }, [], 0);
  const { hash } = await run(whole, 1);
  if ((await run(whole, 1)).hash !== hash) fail(`${whole.name}: seed 1 is not deterministic.`);
}

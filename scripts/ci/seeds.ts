/**
 * A step of CI. Runs CI's seeds of the named simulations in one thread, because starting and warming up a simulator
 * costs more than a few seeds. So does the detailed check of determinism, which is left to `troupe sim`.
 */
import { guardCores } from '../../packages/testing/sim/src/guards/core-code.ts';
import { chooserOf } from '../../packages/testing/sim/src/run/strategy.ts';
import { load } from '../../packages/tools/simulations/src/runnable.ts';
import { seedsOf } from './simulations.ts';

/** With fewer seeds, repeating one would take too large a share of the time. */
const REPEATS_FROM = 4;

/** Returns the first problem. */
async function check(simulation: string): Promise<string | undefined> {
  const runnable = await load({ simulation });
  const { from, count } = seedsOf(simulation);
  for (let seed = from; seed < from + count; seed++) {
    const { violation, hash } = await runnable.run(chooserOf(seed, 'mixed'));
    if (violation !== undefined) return `--seed ${seed} fails '${violation.property}': ${violation.message}`;
    if (seed === from && count >= REPEATS_FROM && (await runnable.run(chooserOf(seed, 'mixed'))).hash !== hash)
      return `--seed ${seed} is not deterministic.`;
  }
  return undefined;
}

// Installing the guards for each run would discard optimized code.
guardCores();
for (const simulation of process.argv.slice(2)) {
  const cpu = process.cpuUsage();
  const problem = await check(simulation);
  if (problem === undefined) console.log(`${simulation}: ${Math.round(process.cpuUsage(cpu).user / 1e6)} CPU seconds`);
  else {
    console.error(`npx troupe sim ${simulation} ${problem}`);
    process.exitCode = 1;
  }
}

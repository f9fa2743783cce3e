/** Runs CI's seeds of some simulations until one fails, with a mutation that is applied as its module loads. */
import { registerHooks } from 'node:module';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { seedsOf } from '../ci/simulations.ts';

export interface Job {
  readonly simulations: readonly string[];
  readonly mutated?: { readonly url: string; readonly source: string };
  /** Replaces CI's seeds. */
  readonly seed?: number;
}

/** Sent before each seed, and again with `failure` if it fails. */
export interface Progress {
  readonly simulation: string;
  readonly seed: number;
  readonly failure?: string;
}

const { simulations, mutated, seed: onlySeed } = workerData as Job;
const report = (progress: Progress): void => (parentPort as MessagePort).postMessage(progress);

registerHooks({
  load: (url, context, next) => ({ ...next(url, context), ...(url === mutated?.url && { source: mutated.source }) }),
});
report({ simulation: simulations[0] as string, seed: 0 });
const { guardCores } = await import('../../packages/sim/src/guards/core-code.ts');
const { chooserOf } = await import('../../packages/sim/src/run/strategy.ts');
const { SIMULATIONS } = await import('../../packages/simulations/src/registry.ts');
const { load } = await import('../../packages/simulations/src/runnable.ts');

async function passes(simulation: string): Promise<boolean> {
  const runnable = await load({ simulation });
  const variants = (await SIMULATIONS[simulation.split(':')[0] as string]?.())?.focused ?? [];
  const index = variants.findIndex(({ name }) => name === simulation);
  const { from, count, max } =
    onlySeed === undefined ? seedsOf(simulation, index) : { from: onlySeed, count: 1, max: 1 };
  const missing = new Set(runnable.sometimes);
  for (let seed = from; seed < from + (missing.size > 0 ? max : count); seed++) {
    report({ simulation, seed });
    const { violation, reached } = await runnable.run(chooserOf(seed, 'mixed'));
    for (const condition of reached) missing.delete(condition);
    if (violation === undefined) continue;
    report({ simulation, seed, failure: violation.property });
    return false;
  }
  return true;
}

guardCores();
for (const simulation of simulations) if (!(await passes(simulation))) break;
process.exit();

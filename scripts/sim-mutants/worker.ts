/** Loads the instrumented modules, and runs one seed for each request. */
import { registerHooks } from 'node:module';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import type { Runnable } from '../../packages/testing/sim/src/index.ts';
import { switches } from './switches.ts';

export interface Setup {
  /** The instrumented sources, by URL. */
  readonly sources: ReadonlyMap<string, string>;
  /** The mutants that are active while modules load. */
  readonly loadsWith: readonly number[];
}

export interface Request {
  readonly simulation: string;
  readonly seed: number;
  readonly active: readonly number[];
}

export interface Reply {
  /** The violated property, with its message from the second line on. */
  readonly failure: string | undefined;
  readonly hash: string;
  readonly reached: readonly number[];
  readonly changed: readonly number[];
  /** The mutants that would have changed something while the modules of a simulation loaded. */
  readonly changedOnLoad: readonly number[];
}

const { sources, loadsWith } = workerData as Setup;
const PREAMBLE = `import { switches as $switches } from '${import.meta.resolve('./switches.ts')}';`;

registerHooks({
  load: (url, context, next) => ({
    ...next(url, context),
    ...(sources.has(url) && { source: PREAMBLE + sources.get(url) }),
  }),
});
switches.reset(loadsWith);
const { guardCores } = await import('../../packages/testing/sim/src/guards/core-code.ts');
const { chooserOf } = await import('../../packages/testing/sim/src/run/strategy.ts');
const { load } = await import('../../packages/tools/simulations/src/runnable.ts');
const changedOnLoad = new Set(switches.changed);
const runnables = new Map<string, Runnable>();

async function run({ simulation, seed, active }: Request): Promise<Reply> {
  switches.reset(loadsWith);
  const runnable = runnables.get(simulation) ?? (await load({ simulation }));
  runnables.set(simulation, runnable);
  for (const mutant of switches.changed) changedOnLoad.add(mutant);
  switches.reset(active);
  const { violation, hash } = await runnable.run(chooserOf(seed, 'mixed'));
  return {
    failure: violation && `${violation.property}\n${violation.message}`,
    hash,
    reached: [...switches.reached],
    changed: [...switches.changed],
    changedOnLoad: [...changedOnLoad],
  };
}

guardCores();
const port = parentPort as MessagePort;
port.on('message', async (request: Request) => port.postMessage(await run(request)));

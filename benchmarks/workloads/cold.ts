/**
 * Measures a workload before V8 has optimized it. Each sample runs in a fresh process, which prepares the workload and
 * runs it once. Starting the process and its threads is not timed.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { Bench, Outcome } from '../harness/outcome.ts';

const CHILD = new URL('./cold.child.ts', import.meta.url);

/** @param module The URL of a module that exports `prepareCold`, a function that prepares the workload. */
export function coldBench(module: string): Bench {
  return {
    async run(count) {
      // The child inherits this process's flags, including the one that selects the published runtime.
      const child = fork(CHILD, [module, String(count)]);
      let outcome: Outcome | undefined;
      child.once('message', (message: Outcome) => {
        outcome = message;
      });
      const [code, signal] = await once(child, 'close');
      if (outcome === undefined) throw new Error(`The cold run exited without a result (${signal ?? `code ${code}`})`);
      return outcome;
    },
  };
}

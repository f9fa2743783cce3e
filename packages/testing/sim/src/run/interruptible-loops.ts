/**
 * Disables V8's on-stack replacement (OSR) while simulation workers run, to prevent this sequence:
 * 1. A handler loops over built-in calls only, as in `for (;;) list.push(new Array(9).fill(0))`.
 * 2. V8 optimizes the running loop and drops its interrupt checks, assuming that the calls have their own. They do not.
 * 3. The thread can neither report its memory use nor be terminated, and the process runs out of memory.
 *
 * Handlers and steps are still optimized between calls. V8's flags apply to the whole process, and long loops are much
 * slower without OSR, so it is enabled again when the last worker exits.
 */
import { setFlagsFromString } from 'node:v8';
import type { Worker } from 'node:worker_threads';

const isDisabledByUser = process.execArgv.some((flag) => /^--no-?use[-_]osr$/.test(flag));
let workers = 0;

/** Keeps OSR disabled until `worker` exits. Call it before the worker is given any work. */
export function keepLoopsInterruptible(worker: Worker): void {
  if (isDisabledByUser) return;
  workers++;
  setFlagsFromString('--no-use-osr');
  worker.once('exit', () => {
    if (--workers === 0) setFlagsFromString('--use-osr');
  });
}

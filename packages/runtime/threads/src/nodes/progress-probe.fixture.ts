/** A program that exits while a probe is running in a thread that loops. */

import { once } from 'node:events';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { ThreadGate } from '../runtime/thread-gate.ts';
import { answerProbes, probe } from './progress-probe.ts';

if (isMainThread) {
  const stage = new Int32Array(new SharedArrayBuffer(4));
  const worker = new Worker(new URL(import.meta.url), { workerData: stage });
  new ThreadGate().closeAtExit(worker);
  await once(worker, 'message');
  void probe(worker);
  Atomics.wait(stage, 0, 0);
  // This listener runs before that of the gate.
  process.prependListener('exit', () => {
    Atomics.store(stage, 0, 2);
    Atomics.notify(stage, 0);
  });
  process.exit(7);
} else {
  const stage = workerData as Int32Array;
  const slowly = (): undefined => {
    Atomics.store(stage, 0, 1);
    Atomics.notify(stage, 0);
    Atomics.wait(stage, 0, 1);
    Atomics.wait(stage, 0, 2, 20);
  };
  answerProbes(slowly, () => {});
  parentPort?.postMessage('looping');
  for (;;);
}

/** Runs long work, written as a generator that yields wherever it can pause, either incrementally or synchronously. */

import { setImmediate } from 'node:timers/promises';

/** Yield to the event loop after this long. */
const TURN_MILLISECONDS = 5;

export async function runIncrementally<T>(work: Generator<void, T>): Promise<T> {
  let begin = performance.now();
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
    if (performance.now() - begin < TURN_MILLISECONDS) continue;
    await setImmediate();
    begin = performance.now();
  }
}

export function runSynchronously<T>(work: Generator<void, T>): T {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}

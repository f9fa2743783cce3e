/** Measures 1 ms timers on a thread that is flooded with messages. */
import type { Outcome } from '../harness/outcome.ts';
import { latencyFigures } from './round-trips.ts';

/** Returns the duration of each wait in milliseconds. */
export async function timeWaits(count: number, wait: () => Promise<unknown>): Promise<Float64Array> {
  const took = new Float64Array(count);
  for (let i = 0; i < count; i++) {
    const started = performance.now();
    await wait();
    took[i] = performance.now() - started;
  }
  return took;
}

/** @param isFlooded Whether messages kept arriving throughout. */
export function waitsOutcome(count: number, took: Float64Array, isFlooded: boolean): Outcome {
  const milliseconds = took.reduce((sum, one) => sum + one, 0);
  const figures = latencyFigures('timer-under-flood', took);
  return { sent: count, handled: isFlooded ? took.length : 0, milliseconds, figures };
}

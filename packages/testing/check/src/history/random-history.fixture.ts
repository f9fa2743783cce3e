/** Generates small histories with random inputs and outputs, so that only some are linearizable. */
import * as fc from 'fast-check';
import type { History, HistoryEvent } from './history.ts';
import { historyOf } from './recorder.ts';

const PROCESSES = 3;
const STEPS_MAX = 14;

export interface Drawn<I, O> {
  readonly input: I;
  readonly output: O;
}

/** Each step either invokes a process's next operation or completes its current one. */
export function randomHistory<I, O>(operation: fc.Arbitrary<Drawn<I, O>>): fc.Arbitrary<History<I, O>> {
  const step = fc.record({
    process: fc.nat({ max: PROCESSES - 1 }),
    operation,
    end: fc.constantFrom('ok', 'ok', 'ok', 'ok', 'info', 'fail'),
  });
  return fc.array(step, { minLength: 2, maxLength: STEPS_MAX }).map((drawn) => {
    const running = new Map<number, O>();
    const events = drawn.map(({ process, operation: { input, output }, end }): HistoryEvent<I, O> => {
      const seen = running.get(process);
      if (!running.has(process)) {
        running.set(process, output);
        return { type: 'invoke', process, input };
      }
      running.delete(process);
      return end === 'ok' ? { type: 'ok', process, output: seen as O } : { type: end as 'info' | 'fail', process };
    });
    return historyOf(events);
  });
}

/** Injected bugs, which the simulator must find. Each replaces one of the rules that the shipped code calls. */

import { currentProcess } from '@troupe/actors/host';
import type { SimulatedProcess } from '@troupe/sim';
import { RULES, type Rules } from '../rules.ts';
import { main } from './application.ts';
import simulation from './queue.ts';
import type { Run } from './run.ts';

interface Bug {
  readonly id: string;
  readonly what: string;
  readonly inject: () => typeof simulation;
}

export const bugs: readonly Bug[] = [
  bug('queue-1', 'a repeated deduplication id is stored again', { remembersId: () => false }),
  bug('queue-2', 'the next message of a key starts while the first waits for its retry', { unblocksKey: () => true }),
  bug('queue-3', 'a graceful stop uses an attempt', { attemptsAfterRelease: (attempts) => attempts + 1 }),
  bug('queue-4', 'a consumer forgets an outcome that was not confirmed', { forgetsOutcomes: () => true }),
  bug('queue-5', 'a full queue accepts one more message', { isFull: (depth, maxDepth) => depth > maxDepth }),
  bug('queue-6', 'the rate limit applies to each exchange alone', { countsDelivery: () => false }),
  bug('queue-7', "a requeued dead letter ignores its ordering key's chain", { chainOfRequeued: () => undefined }),
  bug('queue-8', 'a paused queue gives messages to a consumer that asks', { delivers: () => true }),
];

/** The rules of the simulated processes that have a bug. All other code keeps the original ones. */
const faulty = new WeakMap<object, Partial<Rules>>();
const original = { ...RULES };

function bug(id: string, what: string, rules: Partial<Rules>): Bug {
  const faultyMain = (process: SimulatedProcess<Run>): ReturnType<typeof main> => {
    faulty.set(currentProcess()?.launcher as object, rules);
    return main(process);
  };
  const inject = (): typeof simulation => {
    for (const name of Object.keys(rules) as (keyof Rules)[])
      Object.defineProperty(RULES, name, {
        get: () => faulty.get(currentProcess()?.launcher as object)?.[name] ?? original[name],
      });
    return { ...simulation, processes: { a: faultyMain } };
  };
  return { id, what, inject };
}

/** Injected bugs, which the simulator must find. Each replaces one of the rules that the runtime and the stores call. */

import { currentProcess } from '@troupe/actors/host';
import type { SimulatedProcess } from '@troupe/sim';
import { RULES, type Rules } from '../rules.ts';
import { main } from './application.ts';
import simulation from './entity.ts';
import type { Run } from './run.ts';

interface Bug {
  readonly id: string;
  readonly what: string;
  readonly inject: () => typeof simulation;
}

export const bugs: readonly Bug[] = [
  bug('cluster-1', 'a save of a former activation is not fenced off', { acceptsEpoch: () => true }),
  bug('cluster-8', 'a save that failed is assumed to have committed', { losesShardAfterFailedSave: () => false }),
  bug('cluster-9', 'the new owner of a shard does not look for its reminders', {
    scanAfterClaim: () => Number.POSITIVE_INFINITY,
  }),
  bug('cluster-11', 'escaping maps two keys to one record', { storedId: (id) => id.replace(':', '_') }),
  bug('entity-1', 'replies and tells leave before the save has committed', { holdsOutput: () => false }),
  bug('entity-2', 'a message that is sent again is applied again', { isDuplicate: () => false }),
  bug('entity-3', 'a system reads from memory after another has taken the store', { confirmsEpoch: () => false }),
  bug('entity-4', 'an erase leaves the collection behind', { clearsItems: () => false }),
  bug('entity-5', 'a tell belongs to the handler that the async context names', {
    ownerOfTell: (named, ambient) => ambient ?? named,
  }),
  bug('entity-6', 'a save does not check the record that it replaces', { checksRevision: () => false }),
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
    return { ...simulation, processes: { a: faultyMain, b: faultyMain, c: faultyMain } };
  };
  return { id, what, inject };
}

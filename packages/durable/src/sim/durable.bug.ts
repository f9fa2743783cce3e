/** Injected bugs, which the simulator must find. */

import { currentProcess } from '@troupe/actors/host';
import { RULES } from '@troupe/entity/internal';
import { main } from './application.ts';
import simulation from './durable.ts';

interface Bug {
  readonly id: string;
  readonly what: string;
  readonly inject: () => typeof simulation;
}

/** The simulated processes that have the second bug. All other code keeps the original rule. */
const faulty = new WeakSet<object>();
const launcher = (): object => currentProcess()?.launcher as object;
const { collectionOffset } = RULES;

export const bugs: readonly Bug[] = [
  {
    id: 'durable-1',
    what: 'entities, queues and workflows are backed up at different moments',
    inject: () => ({
      ...simulation,
      run(world) {
        world.observed.isAlwaysLive = true;
        return simulation.run(world);
      },
    }),
  },
  {
    id: 'durable-2',
    what: 'a merge gives the collections of two stores the same numbers',
    inject() {
      RULES.collectionOffset = (latest) => (faulty.has(launcher()) ? 0 : collectionOffset(latest));
      const faultyMain: typeof main = (process) => {
        faulty.add(launcher());
        return main(process);
      };
      return { ...simulation, processes: { a: faultyMain } };
    },
  },
];

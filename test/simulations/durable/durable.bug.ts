/** Injected bugs, which the simulator must find. */

import { type MutationBug, mutationBug } from '../../mutations.ts';
import type durable from './durable.ts';

interface Bug {
  readonly id: string;
  readonly what: string;
  readonly prepare?: () => void;
  readonly inject: (simulation: typeof durable) => typeof durable;
}

export const bugs: readonly Bug[] = [
  {
    id: 'durable-1',
    what: 'entities, queues and workflows are backed up at different moments',
    inject: (simulation) => ({
      ...simulation,
      run(world) {
        world.observed.isAlwaysLive = true;
        return simulation.run(world);
      },
    }),
  },
  mutationBug('durable-2', 'a merge gives the collections of two stores the same numbers', {
    'entity/src/store/restore.ts': ['this.offset = «this.latest»', '0'],
  }),
];

/** The bugs of `durable:upkeep`, each with a part of its violation's message. */
export const upkeepBugs: readonly (MutationBug & { readonly message: string })[] = [
  {
    ...mutationBug('upkeep-1', 'a migrated state is not saved', {
      'entity/src/activation/migration.ts': [
        'activation.save(resolve)',
        'type.migrateItem ? activation.save(resolve) : resolve()',
      ],
    }),
    message: 'had the tokens',
  },
  {
    ...mutationBug('upkeep-2', 'a migration skips an item', {
      'entity/src/activation/migration.ts': ['(page[count - 1] as Item)[0]', "page[count - 1][0] + '\\0'"],
    }),
    message: 'has had the versions',
  },
];

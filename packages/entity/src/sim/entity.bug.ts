/** Injected bugs in the way that entities are stored, which the simulator must find. */

import type { ActorSimulation } from '@troupe/sim';
import type { EntityId, EntityStore } from '../index.ts';
import { type EntityObserved, entitySimulation, type StoreLayers } from './scenario.ts';

interface Bug {
  readonly id: string;
  readonly what: string;
  readonly inject: () => ActorSimulation<EntityObserved>;
}

const escaped = <T extends EntityId>(id: T): T => ({ ...id, key: id.key.replace(':', '_') });

export const bugs: readonly Bug[] = [
  bug('cluster-1', 'a save of a former activation is not fenced off', 'below', (store) => {
    const epochs = new Map<number, number | undefined>();
    return {
      async claim(shards) {
        const claimed = await store.claim(shards);
        for (const [index, shard] of shards.entries()) epochs.set(shard, claimed[index]);
        return claimed;
      },
      save: (changes) => store.save(changes.map((change) => ({ ...change, epoch: epochs.get(change.shard) ?? 0 }))),
    };
  }),
  bug('cluster-8', 'a save that timed out is assumed to have committed', 'above', (store) => ({
    save: (changes) => store.save(changes).catch(() => []),
  })),
  bug('cluster-9', 'reminders are indexed in memory, and vanish when their shard moves', 'below', (store) => {
    const indexed = new Map<string, number>();
    return {
      claim(shards) {
        for (const [key, shard] of indexed) if (shards.includes(shard)) indexed.delete(key);
        return store.claim(shards);
      },
      save(changes) {
        for (const { key, shard } of changes) indexed.set(key, shard);
        return store.save(changes);
      },
      due: async (...args) => (await store.due(...args)).filter(({ key }) => indexed.has(key)),
    };
  }),
  bug('cluster-11', 'escaping maps two keys to one record', 'below', (store) => ({
    load: (ids) => store.load(ids.map(escaped)),
    save: (changes) => store.save(changes.map(escaped)),
  })),
  bug('entity-1', 'replies and tells leave before the save has committed', 'above', (store) => ({
    async save(changes) {
      store.save(changes).catch(() => {});
      return [];
    },
  })),
];

function bug(
  id: string,
  what: string,
  layer: keyof StoreLayers,
  replace: (store: EntityStore) => Partial<EntityStore>,
): Bug {
  return {
    id,
    what,
    inject: () => entitySimulation({ [layer]: (store: EntityStore) => ({ ...store, ...replace(store) }) }),
  };
}

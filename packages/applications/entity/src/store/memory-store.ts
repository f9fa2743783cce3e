/** An entity store in memory, for tests and for data that need not outlive the process. */

import type { OpenEntityStore } from './entity-store.ts';
import { EntityTables } from './entity-tables.ts';

/**
 * Returns an empty store in memory.
 *
 * @param epoch The epoch of every shard before its first claim.
 */
export function memoryStore(epoch = 0): OpenEntityStore {
  const tables = new EntityTables();
  tables.data.epochs.fill(epoch);
  return {
    acceptsAnyType: true,
    isExclusive: true,
    identity: { id: `memory-${epoch.toString(36)}`, kind: '', name: '' },
    claim: async (shards) => tables.claim(shards),
    epochs: async (shards) => tables.epochs(shards),
    load: async (ids) => tables.load(ids),
    save: async (changes) => tables.save(changes, true),
    due: async (shards, until, limit) => tables.due(shards, until, limit),
    keys: async (type, after, limit) => tables.keys(type, after, limit),
    loadItems: async (ids) => tables.loadItems(ids),
    listItems: async (range) => tables.listItems(range),
    close: async () => {},
  };
}

/** An entity store in memory, for tests and for data that need not outlive the process. */

import type { EntityStore } from './entity-store.ts';
import { EntityTables } from './entity-tables.ts';

/** Pass the same `tables` to two stores to let them share their contents. */
export function memoryStore(tables: EntityTables = new EntityTables()): EntityStore {
  return {
    claim: async (shards) => tables.claim(shards),
    epochs: async (shards) => tables.epochs(shards),
    load: async (ids) => tables.load(ids),
    save: async (changes) => tables.save(changes),
    due: async (shards, until, limit) => tables.due(shards, until, limit),
    keys: async (type, after, limit) => tables.keys(type, after, limit),
    close: async () => {},
  };
}

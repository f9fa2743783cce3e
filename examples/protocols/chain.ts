/**
 * Chain replication on a fixed chain. The head orders the updates, and the tail answers reads. The member that receives
 * a put carries it down the chain. There is no reconfiguration, so a put needs every member.
 *
 * @paper van Renesse and Schneider: Chain replication for supporting high throughput and availability (2004)
 */
import { defineProtocol, protocol } from 'troupe/compose';

type Put = { key: string; value: unknown };
type Update = Put & { version: number };

export const chain = protocol({
  name: 'chain',
  init: () => new Map<string, Update>(),
  reads: { lookup: (entries, key: string) => entries.get(key)?.value },
  writes: {
    order(entries, put: Put) {
      const update = { ...put, version: (entries.get(put.key)?.version ?? 0) + 1 };
      entries.set(put.key, update);
      return update;
    },
    store(entries, update: Update) {
      if (update.version > (entries.get(update.key)?.version ?? 0)) entries.set(update.key, update);
    },
  },
  on: {
    get: ({ at }, key: string) => at(-1).lookup(key),
    *put({ at, nodes }, put: Put) {
      const update = yield* at(0).order(put);
      for (const node of nodes.slice(1)) yield* at(node).store(update);
    },
  },
});

export const Chain = defineProtocol(import.meta, 'Chain', chain);

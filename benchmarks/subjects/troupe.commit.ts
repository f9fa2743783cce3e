/** Troupe's transactional store on three worker threads, with default options. The clients run on the calling thread. */

import { TransactionBuffer } from '@troupe/commit/service';
import { createSystem } from 'troupe';
import { nodeId } from 'troupe/protocol';
import { start } from 'troupe/transactions';
import { type Bench, timed } from '../harness/outcome.ts';
import { TRANSFERS_OUTSTANDING } from '../workloads/commit.ts';
import { scratch } from '../workloads/storage.ts';
import type { Prepare } from './subject.ts';

export const commit: Readonly<Record<string, Prepare>> = {
  'three-groups-durable-64': () => increments(true),
  'three-groups-memory-64': () => increments(false),
};

const GROUPS = ['1', '2', '3'].map(nodeId);

/** Returns one key in each group. */
function keysOf(client: number): string[] {
  const router = new TransactionBuffer(GROUPS);
  const keys = new Map<string, string>();
  for (let n = 0; keys.size < GROUPS.length; n++) keys.set(router.groupOf(`${client}/${n}`), `${client}/${n}`);
  return [...keys.values()];
}

/** Each transaction increments three counters, so their sum counts the committed transactions. */
async function increments(isOnDisk: boolean): Promise<Bench> {
  const { folder: directory, remove } = scratch();
  const system = await createSystem({ nodes: 3, logLevel: 'error' });
  const storage = isOnDisk ? { directory } : 'memory';
  const store = await start(system, { nodes: system.nodes.slice(1), groups: GROUPS.length, storage });
  const clients = Array.from({ length: TRANSFERS_OUTSTANDING }, (_, client) => keysOf(client));
  const total = (): Promise<number> =>
    store.transaction(async (tx) => {
      const counters = await Promise.all(clients.flat().map((key) => tx.get<number>(key)));
      return counters.reduce((sum: number, counter = 0) => sum + counter, 0) / GROUPS.length;
    });
  return {
    async run(count) {
      const before = await total();
      let begun = 0;
      const client = async (keys: readonly string[]): Promise<void> => {
        while (begun++ < count)
          await store.transaction((tx) =>
            Promise.all(keys.map(async (key) => tx.put(key, ((await tx.get<number>(key)) ?? 0) + 1))),
          );
      };
      const outcome = await timed(
        count,
        () => Promise.all(clients.map(client)),
        () => 0,
      );
      return { ...outcome, handled: (await total()) - before };
    },
    async close() {
      await store.close();
      await system[Symbol.asyncDispose]();
      remove();
    },
  };
}

/** The workloads of `troupe bench WORKLOAD`. Each runs on the worker threads of one system, and checks its result. */

import { messagesNotBegun, type System } from '@troupe/actors';
import * as dht from '@troupe/dht/service';
import { startEntities } from '@troupe/entity';
import * as pbft from '@troupe/pbft/service';
import * as raft from '@troupe/raft/service';
import { Counter, PbftStore, RaftStore, Relay } from './bench-definitions.ts';
import type { Operations } from './bench-loop.ts';

const RING_ACTORS = 1_000;
const RING_TOKENS = 16;

interface Setup {
  readonly system: System;
  readonly nodes: readonly string[];
  readonly storage: 'memory' | { readonly directory: string; readonly create: true };
  /** Closes handles before the system shuts down. */
  readonly cleanup: AsyncDisposableStack;
}

interface Workload {
  /** Describes one operation. */
  readonly operation: string;
  readonly threads: number;
  start(setup: Setup): Promise<Operations>;
}

export const WORKLOADS = {
  raft: {
    operation: 'a put in a Raft key-value store of 3 members',
    threads: 3,
    async start({ system, nodes, storage, cleanup }) {
      const group = cleanup.use(await raft.start(system, { machine: RaftStore, nodes, storage }));
      const store = cleanup.use(new raft.KeyValueStore(group));
      return writes(
        (key, count) => store.put(key, count),
        async (key) => (await store.get(key))?.value,
      );
    },
  },
  pbft: {
    operation: 'a put in a PBFT key-value store of 4 replicas',
    threads: 4,
    async start({ system, nodes, storage, cleanup }) {
      const keys = pbft.generateKeys({ nodes });
      const group = cleanup.use(await pbft.start(system, { machine: PbftStore, nodes, storage, keys }));
      const store = cleanup.use(new pbft.KeyValueStore(group));
      return writes(
        (key, count) => store.put(key, count),
        async (key) => (await store.get(key))?.value,
      );
    },
  },
  dht: {
    operation: 'a put in a DHT of 3 members',
    threads: 3,
    async start({ system, nodes, storage, cleanup }) {
      const store = cleanup.use(await dht.start<number>(system, { nodes, storage }));
      return writes(
        (key, count) => store.put(key, count),
        (key) => store.get(key),
      );
    },
  },
  snapshot: {
    operation: `a snapshot of ${RING_ACTORS} actors that pass ${RING_TOKENS} tokens between 2 threads`,
    threads: 2,
    async start({ system, nodes }) {
      const ring = await Promise.all(
        Array.from({ length: RING_ACTORS }, (_, index) =>
          system.spawn(Relay, undefined, { node: nodes[index % nodes.length] as string }),
        ),
      );
      await Promise.all(ring.map((relay, index) => relay.ask.connect(ring[(index + 1) % RING_ACTORS] as typeof relay)));
      for (const relay of ring.slice(0, RING_TOKENS)) relay.tell.pass();
      let problem: string | undefined;
      return {
        async run() {
          const tokens = [...messagesNotBegun(await system.snapshot())].length;
          if (tokens !== RING_TOKENS) problem ??= `A snapshot holds ${tokens} tokens instead of ${RING_TOKENS}.`;
        },
        check: async () => problem,
      };
    },
  },
  entities: {
    operation: 'a call that changes and saves an entity, on 2 threads',
    threads: 2,
    async start({ system, storage, cleanup }) {
      cleanup.use(await startEntities(system, { entities: [Counter], storage }));
      return writes(
        (key) => system.entity(Counter, key).ask.increment(),
        (key) => system.entity(Counter, key).ask.count(),
      );
    },
  },
} satisfies Record<string, Workload>;

/** Each caller counts up under a key of its own, so the key must finally hold the number of its writes. */
export function writes(
  write: (key: string, count: number) => Promise<unknown>,
  read: (key: string) => Promise<unknown>,
): Operations {
  return {
    run: (caller, count) => write(`key-${caller}`, count),
    async check(caller, count) {
      const value = await read(`key-${caller}`);
      return value === count ? undefined : `key-${caller} holds ${value} after ${count} acknowledged writes.`;
    },
  };
}

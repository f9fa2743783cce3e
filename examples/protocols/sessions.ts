/**
 * Two of Troupe's own cores as parts: the DHT with fixed members, and leader election. Nothing here commits a new ring,
 * so members cannot join or leave, and there are no `strong` keys.
 */
import { durableLeadership } from 'troupe/broadcast';
import { defineProtocol, type Group, protocol } from 'troupe/compose';
import { createRing, type Dht, dht } from 'troupe/dht';

/** A part receives its member's options. This one derives the others from them. */
const table = {
  ...dht,
  init: ({ self, nodes }: Group, durable: Dht['Durable'] | undefined) =>
    dht.init({ self, nodes, ring: createRing({ store: 'sessions' }, nodes), sloppy: false }, durable),
};
const BATCH = { kind: 'batch', token: 0, epoch: 1 } as const;

export const sessions = protocol({
  name: 'sessions',
  uses: { table, election: durableLeadership() },
  init: () => ({ leader: null as string | null }),
  writes: { trust: (state, leader: string | null) => void (state.leader = leader) },
  upon: { election: ({ local }, { leader }) => local.trust(leader) },
  start: ({ local }) => local.trust(null),
  on: {
    leader: ({ until }) => until((state) => state.leader),
    *put({ table }, { key, value }: { key: string; value: string }) {
      const reply = yield* table.request({ ...BATCH, operations: [{ kind: 'put', key, value }] });
      if (reply.kind !== 'batch' || reply.results[0]?.kind !== 'written') throw new Error('The write may have failed.');
    },
    *get({ table }, key: string) {
      const reply = yield* table.request({ ...BATCH, operations: [{ kind: 'get', key }] });
      if (reply.kind !== 'batch' || reply.results[0]?.kind !== 'read') throw new Error('The read has failed.');
      return reply.results[0].values[0];
    },
  },
});

export const Sessions = defineProtocol(import.meta, 'Sessions', sessions);

import { defineActor, type RefOf } from 'troupe';
import { defineEntity } from 'troupe/entity';
import * as lock from 'troupe/lock';

/** A resource that records the writes that its guard accepts. */
export const Ledger = defineActor(import.meta, 'Ledger', {
  init: () => ({ tokens: new Map<string, number>(), count: 0 }),
  on: {
    read: (state) => state.count,
    write(state, { fence, count }: { fence: lock.Fence; count: number }) {
      new lock.FencingGuard(state.tokens).check(fence);
      state.count = count;
    },
  },
});

/** Takes locks from inside an actor. */
export const Worker = defineActor(import.meta, 'Worker', {
  init: () => ({}),
  on: {
    async increment(_state, ledger: RefOf<typeof Ledger>, ctx) {
      const locks = await lock.attach(ctx);
      await using held = await locks.lock('ledger');
      await ledger.ask.write({ fence: held.fence, count: (await ledger.ask.read()) + 1 });
    },
    take: async (_state, { key, ttl }: { key: string; ttl: number }, ctx) =>
      (await (await lock.attach(ctx)).lock(key, { ttl })).fence,
    give: async (_state, fence: lock.Fence, ctx) => await (await lock.attach(ctx)).unlock(fence),
  },
});

/** Tries to take a lock from inside an entity, and keeps it. */
export const Tenant = defineEntity(import.meta, 'Tenant', {
  init: () => ({}),
  on: {
    async take(_state, key: string, ctx) {
      await using locks = await lock.attach(ctx);
      return (await locks.tryLock(key, { ttl: 3_600_000 }))?.fence ?? null;
    },
    give: async (_state, fence: lock.Fence, ctx) => await (await lock.attach(ctx)).unlock(fence),
  },
});

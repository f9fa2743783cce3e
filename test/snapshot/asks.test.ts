/** After a restore, a pending ask is handled exactly once, unless its caller had stopped waiting for it. */

import { createSystem, type RefOf, type System } from 'troupe';
import { type ActorSnapshot, decodeSnapshot, encodeSnapshot, type SystemSnapshot } from 'troupe/snapshot';
import { describe, expect, it } from 'vitest';
import { withLeftovers } from '../leftovers.ts';
import { until } from '../until.ts';
import { Hasty, Payer, Porter, Shelf, Vault } from './fixtures/asks.ts';

const stored = (snapshot: SystemSnapshot): SystemSnapshot =>
  decodeSnapshot(encodeSnapshot(snapshot, { allowSuspended: true }));
const named = async <R>(system: System, name: string): Promise<R> => (await system.whereis<R>(name)) as R;

for (const [host, nodes, here, there] of [
  ['inline', 'inline', 'main', 'main'],
  ['on threads', 2, 'n1', 'n2'],
] as const) {
  describe(`in a snapshot, ${host},`, () => {
    const create = (restore?: SystemSnapshot) =>
      createSystem({ nodes, logLevel: 'fatal', ...(restore && { restore: stored(restore) }) }).then(withLeftovers);

    it.each(['stashed', 'in the mailbox'])('an ask that timed out while %s is omitted', async (where) => {
      const snapshot = await (async () => {
        await using system = await create();
        const vault = await system.spawn(Vault, undefined, { node: here, name: 'vault' });
        const payer = await system.spawn(Payer, vault, { node: there });
        if (where === 'in the mailbox') vault.tell.rest();
        payer.tell.pay(100);
        await until(async () => (await payer.ask.refunded()) === 100);
        return await system.snapshot();
      })();
      await using system = await create(snapshot);
      const vault = await named<RefOf<typeof Vault>>(system, 'vault');
      await vault.ask.open();
      expect(await vault.ask.balance()).toBe(0);
    });

    it('tracks each ask separately, and does not repeat one that had started', async () => {
      const snapshot = await (async () => {
        await using system = await create();
        const shelf = await system.spawn(Shelf, undefined, { node: here, name: 'shelf' });
        const porter = await system.spawn(Porter, shelf, { node: there, name: 'porter' });
        porter.tell.carry(3);
        for (;;) {
          const snapshot = await system.snapshot();
          // The first ask is stashed, the second is being handled and the third is queued.
          const [of] = snapshot.actors.filter(({ name }) => name === 'shelf');
          if (of?.stash.length === 1 && of.suspended !== undefined && of.mailbox.length === 1) return snapshot;
        }
      })();
      await using system = await create(snapshot);
      const shelf = await named<RefOf<typeof Shelf>>(system, 'shelf');
      await until(async () => (await shelf.ask.items()).length >= 3);
      const porter = await named<RefOf<typeof Porter>>(system, 'porter');
      expect(await porter.ask.progress()).toEqual(['not begun', 'begun', 'not begun']);
      expect((await shelf.ask.items()).toSorted()).toEqual([1, 2, 3]);
    });

    it('an actor with an unawaited ask or sleep is suspended: it cannot be restored, and whenIdle waits for it', async () => {
      await using system = await create();
      const vault = await system.spawn(Vault, undefined, { node: here, shutdown: 'kill' });
      const hasty = await system.spawn(Hasty, undefined, { node: there, name: 'hasty' });
      vault.tell.rest();
      await until(() => system.counters().get(here)?.begun === 1);
      hasty.tell.look(vault);
      await hasty.ask.balances();
      const snapshot = await system.snapshot();
      expect(snapshot.suspended).toContainEqual(expect.objectContaining({ why: 'it did not await', node: there }));
      expect(snapshot.actors.find(({ name }) => name === 'hasty')?.asks).toMatchObject([{ kind: 'balance' }]);
      await expect(create(snapshot)).rejects.toMatchObject({
        code: 'TROUPE_SNAPSHOT_SUSPENDED',
        data: { actors: [`${there}/hasty`], why: ['it did not await'] },
      });
      await system.stop(vault);
      hasty.tell.doze(50);
      await hasty.ask.balances();
      const idle = await system.snapshot({ whenIdle: true });
      expect(idle.actors.map(({ state }) => (state as { balances: number[] }).balances)).toEqual([[50]]);
    });

    it('an unawaited stop or spawn has either taken effect or is in flight', async () => {
      await using system = await create();
      for (let round = 0; round < 5; round++) {
        const vault = await system.spawn(Vault, undefined, { node: here });
        const hasty = await system.spawn(Hasty, undefined, { node: there });
        // Let the other node record its state before it receives the requests.
        hasty.tell.block(30);
        hasty.tell.stop(vault);
        hasty.tell.start(here);
        const [any, idle] = [await system.snapshot(), await system.snapshot({ whenIdle: true })];
        for (const { actors, channels, suspended } of [any, idle]) {
          const id = system.actorAt.bind(system);
          const isThere = actors.some((actor) => id(actor) === vault);
          const isStopping = suspended.some((actor) => actor.why === 'it stops');
          const boss = actors.find((actor) => id(actor) === hasty) as ActorSnapshot;
          const children = actors.filter(({ parent }) => parent?.id === boss.id && parent?.node === there).length;
          const orders = channels.flatMap(({ messages }) => messages.map((message) => 'op' in message && message.op));
          const { stopped, started } = boss.state as { readonly stopped: number; readonly started: number };
          expect(stopped).toBe(!isThere || isStopping || orders.includes('stop') ? 1 : 0);
          expect(started).toBe(children + orders.filter((order) => order === 'spawn').length);
        }
        expect([idle.suspended, idle.channels]).toEqual([[], []]);
        await system.stop(hasty);
      }
    });
  });
}

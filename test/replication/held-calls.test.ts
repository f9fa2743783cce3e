/** A call that waits for an earlier call of its handle keeps its timeout and its signal, and ends with the handle. */
import type { System } from 'troupe';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import type { ActorWorld } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { kindOf, simulate } from '../dht/fixtures/simulate.ts';
import { MEMBERS, OnPbft, OnRaft, StoreOnPbft, StoreOnRaft } from './call-order.fixture.ts';

type Handle = raft.RaftHandle<string, null, number, number[]>;

const nodes = Object.fromEntries(MEMBERS.pbft.map((id, at) => [id, `n${at + 1}`]));
const options = { nodes, storage: 'memory' } as const;
const start = {
  raft: (system: System) => raft.start(system, { ...options, machine: OnRaft }),
  pbft: (system: System) => pbft.start(system, { ...options, machine: OnPbft, authentication: 'mac' }),
};
const startStore = {
  raft: async (system: System) =>
    new raft.KeyValueStore(await raft.start(system, { ...options, machine: StoreOnRaft })),
  pbft: async (system: System) =>
    new pbft.KeyValueStore(await pbft.start(system, { ...options, machine: StoreOnPbft, authentication: 'mac' })),
};

describe.each(['raft', 'pbft'] as const)('%s', (protocol) => {
  const run = (program: (handle: Handle, world: ActorWorld) => Promise<void>, delayMax = 1) =>
    simulate(4, async (system, world) => program((await start[protocol](system)) as Handle, world), { delayMax });

  it('ends held calls without an effect, and releases the calls behind them', () =>
    run(async (handle, world) => {
      await handle.propose('1');
      for (const node of ['n1', 'n2', 'n3', 'n4']) world.pause(node, 1_000);
      const controller = new AbortController();
      const first = handle.read(null);
      const ended = [handle.propose('2', { timeout: 100 }), handle.propose('3', { signal: controller.signal })];
      const kinds = Promise.all(ended.map(kindOf));
      const rest = Promise.all([handle.read(null), handle.propose('4'), handle.read(null)]);
      await world.sleep(200);
      controller.abort();
      expect(await kinds).toEqual(['unavailable', 'cancelled']);
      expect([await first, await rest]).toEqual([[1], [[1], expect.any(Number), [1, 4]]]);
    }));

  it('rejects held calls when the handle closes', () =>
    run(async (handle) => {
      const kinds = Promise.all([handle.read(null), handle.propose('1'), handle.read(null)].map(kindOf));
      await handle.close();
      expect(await kinds).toEqual(['closed', expect.stringMatching(/closed|outcome-unknown/), 'closed']);
    }));

  it('renews a held lease and reads other keys while the calls on one key wait for each other', () =>
    simulate(
      4,
      async (system, world) => {
        using store = await startStore[protocol](system);
        await using lease = await store.holdLease(1_000);
        await store.put('leader', 'me', { lease: lease.id });
        const begin = world.now;
        const burst = Promise.all(
          Array.from({ length: 25 }, (_, id) => [store.put('hot', id), store.get('hot')]).flat(),
        );
        expect(await Promise.race([store.get('leader'), burst])).toMatchObject({ value: 'me' });
        await burst;
        expect(world.now - begin).toBeGreaterThan(1_000);
        expect(lease.signal.aborted).toBe(false);
      },
      { delayMax: 40 },
    ));

  it('follows a query from the call', () =>
    run(async (handle) => {
      void handle.propose('1');
      const answers = handle.follow(() => null);
      await handle.propose('2');
      expect([(await answers.next()).value, (await answers.next()).value]).toEqual([[1], [1, 2]]);
      await answers.return();
    }));

  it('reports the failure of an unread iterator only to its reader', () =>
    run(async (handle, world) => {
      const answers = handle.follow(() => null);
      await handle.close();
      await world.sleep(100);
      expect(await kindOf(answers.next())).toBe('closed');
    }));
});

it('completes a burst of alternating calls that takes longer than the default timeout', () =>
  simulate(
    4,
    async (system, world) => {
      const handle = await start.raft(system);
      const begin = world.now;
      const reads = Array.from({ length: 100 }, (_, id) => Promise.all([handle.propose(`${id}`), handle.read(null)]));
      expect((await Promise.all(reads)).map(([, ids]) => ids.length - 1)).toEqual([...reads.keys()]);
      expect(world.now - begin).toBeGreaterThan(10_000);
    },
    { delayMax: 80 },
  ));

it('orders a read of one member', () =>
  simulate(4, async (system) => {
    const handle = await start.raft(system);
    const calls = [handle.propose('1'), handle.read(null, { node: 'c' }), handle.propose('2')];
    expect((await Promise.all(calls))[1]).toEqual([1]);
  }));

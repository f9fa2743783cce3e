/** Transactions, range deletions and held leases of the key-value store. */
import type { HeldLease, KeyValueStore } from 'troupe/raft';
import type { ProcessWorld } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { type Engine, mainOf, processes } from './key-value.fixture.ts';

sampleMatrix();

type World = ProcessWorld<Record<string, KeyValueStore>>;

const PATIENT = { timeout: 60_000 };
const LOST = { code: 'TROUPE_SERVICE_LEASE_LOST' };
const put = (key: string, value: unknown) => ({ kind: 'put', key, value }) as const;

function run(engine: Engine, scenario: (world: World) => Promise<void>, changes = {}): Promise<unknown> {
  const mains: Record<string, ReturnType<typeof mainOf>> = { ...replicas(processes, mainOf(engine)), ...changes };
  return simulateProcesses({ processes: mains, nodeApis: 'simulate', safetyTicks: 200_000 }, async (world) => {
    await allUp(world);
    await world.call('a', (store) => store.put('first', 0, PATIENT));
    await scenario(world);
  });
}

describe.each(['raft', 'paxos', 'pbft'] as const)('the key-value store of %s', (engine) => {
  it('runs transactions, and a watch yields their changes together after a restart', () =>
    run(engine, async (world) => {
      await world.sleep(3_000);
      await world.call('a', async (store) => {
        const transaction = {
          conditions: [{ key: 'x', revision: 0 }],
          success: [put('x', 1), put('y', 2)],
          failure: [{ kind: 'get', key: 'y' }],
        } as const;
        expect(await store.transaction(transaction)).toStrictEqual({ succeeded: true, revision: 3, results: [2, 3] });
        const { succeeded, results } = await store.transaction(transaction);
        expect(succeeded || results[0]?.value).toBe(2);
        await expect(store.transaction({ success: [put('x', 0), put('.'.repeat(2_000), 0)] })).rejects.toMatchObject({
          code: `TROUPE_${engine.toUpperCase()}_REFUSED`,
          data: { reason: 'key-too-long' },
        });
        await expect(store.transaction({ onSuccess: [] } as never)).rejects.toMatchObject({
          code: 'TROUPE_OPTION_INVALID',
        });
        for (let count = 0; count < 20; count++) await store.put('unwatched', count);
        await store.put('x', 5);
        await store.transaction({ success: [put('unwatched', 0), put('x', 6), { kind: 'delete', key: 'y' }] });
      });
      for (const name of processes) world.kill(name);
      await Promise.all([...'abc'].map((name) => world.start(name)));
      await world.call('b', async (store) => {
        const batches: string[] = [];
        for await (const changes of store.watchBatches({ from: 'x', after: 0, ...PATIENT }))
          if (batches.push(changes.map(({ kind, key }) => `${kind} ${key}`).join()) === 3) break;
        expect(batches).toEqual(['put x,put y', 'put x', 'put x,delete y']);
        const { value } = await store.watch({ after: 1 }).next();
        expect(value).toStrictEqual({ ...put('x', 1), revision: 2 });
        expect(await store.transaction({ success: [put('x', 7)] })).toMatchObject({ succeeded: true });
      });
    }));

  it('deletes a range in steps, and reports a deletion that stopped halfway', () =>
    run(engine, async (world) => {
      await world.sleep(3_000);
      await world.call('a', async (store) => {
        await Promise.all(Array.from({ length: 3_100 }, (_, at) => store.put(`k/${at}`, at, PATIENT)));
        for (const range of [{}, { prefix: undefined }, { from: 'k', to: undefined }, { prefx: 'k' }, 'k'])
          await expect(store.deleteRange(range as never)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });

        const controller = new AbortController();
        const { handle } = store;
        const propose = handle.propose.bind(handle);
        handle.propose = (...call) => propose(...call).finally(() => controller.abort());
        await expect(store.deleteRange({ prefix: 'k/' }, { signal: controller.signal })).rejects.toMatchObject({
          kind: 'outcome-unknown',
          data: { deleted: 1_000 },
        });
        expect(await store.deleteRange({ prefix: 'k/' })).toBe(2_100);
        expect(await store.deleteRange({ prefix: 'k/' })).toBe(0);
        expect((await store.range()).entries).toMatchObject([{ key: 'first' }]);
      });
    }));

  it('renews a held lease across a crash, and aborts its signal when it is revoked or the handle closes', () =>
    run(engine, async (world) => {
      const leases: HeldLease[] = [];
      const keys = async () => (await world.call('a', (store) => store.range({ prefix: 'k' }))).entries.length;
      await world.call('a', async (store) => {
        for (const key of ['k0', 'k1', 'k2']) {
          const lease = await store.holdLease(10_000);
          await store.put(key, 0, { lease: lease.id });
          leases.push(lease);
        }
      });
      const [disposed, revoked, closed] = leases as [HeldLease, HeldLease, HeldLease];
      const reasons = () => world.call('a', () => leases.map(({ signal }) => signal.reason?.code));
      world.kill('b');
      await world.sleep(25_000);
      expect(await keys()).toBe(3);
      await world.call('a', async (store) => {
        await disposed[Symbol.asyncDispose]();
        await store.revokeLease(revoked.id);
      });
      expect(await keys()).toBe(1);
      await world.sleep(4_000);
      expect(await reasons()).toEqual([undefined, LOST.code, undefined]);
      await world.call('a', async (store) => {
        await store.handle.close();
        await closed[Symbol.asyncDispose]();
      });
      expect(await reasons()).toEqual([undefined, LOST.code, LOST.code]);
    }));

  it('aborts the signal of a holder that is cut off before the others expire its lease', () =>
    run(engine, async (world) => {
      let reason: unknown;
      await world.call('d', async (store) => {
        const { id, signal } = await store.holdLease(3_000, PATIENT);
        signal.addEventListener('abort', () => (reason = signal.reason));
        await store.put('held', 0, { lease: id });
      });
      await world.sleep(5_000);
      expect(reason).toBeUndefined();
      world.partition(['d'], 60_000);
      await world.call('a', async (store) => {
        while ((await store.get('held', PATIENT)) !== null) await store.put('busy', 0, PATIENT);
      });
      expect(reason).toMatchObject(LOST);
    }));
});

describe('the key-value store of pbft parties', () => {
  it('runs transactions while a party has never started', () =>
    run(
      'pbft',
      async (world) => {
        const write = () =>
          world.call('a', (store) => Promise.all([store.transaction({ success: [put('x', 1)] }), store.put('x', 2)]));
        expect(await write()).toMatchObject([{ revision: 2 }, 3]);
        await world.restart('a');
        expect(await write()).toMatchObject([{ revision: 4 }, 5]);
      },
      { d: async () => undefined },
    ));
});

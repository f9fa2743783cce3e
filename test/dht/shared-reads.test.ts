import { createSystem } from 'troupe';
import { attach, type DhtHandle, start } from 'troupe/dht';
import { describe, expect, it } from 'vitest';
import { StoreClient } from './fixtures/clients.ts';
import { codeOf, simulate } from './fixtures/simulate.ts';

const SMALL = { nodes: ['n1', 'n2', 'n3'], partitions: 16 } as const;

/** Reads until an answer arrives within a few microtasks, which rules out a message to another node. */
async function sharedGet(store: DhtHandle, key: string): Promise<unknown> {
  for (let attempt = 0; attempt < 5_000; attempt++) {
    let isSettled = false;
    const reading = store.get(key).finally(() => (isSettled = true));
    for (let microtask = 0; microtask < 4; microtask++) await null;
    if (isSettled) return await reading;
    await reading;
  }
  throw new Error(`No read of ${key} used shared memory.`);
}

describe('reads from shared memory', () => {
  it('follow writes, expiry and changes of members, and are counted', () =>
    simulate(4, async (system, world) => {
      const store = await start(system, SMALL);
      await store.put('k', { list: [1] }, { ttl: 500 });
      expect(await sharedGet(store, 'k')).toEqual({ list: [1] });
      await world.sleep(500);
      expect(await store.getMany(['k', 'k'])).toEqual([undefined, undefined]);
      await store.join('n4');
      await store.leave('n1');
      await store.put('k', 'moved', { w: 3 });
      expect(await sharedGet(store, 'k')).toBe('moved');
      const reads = async () =>
        (await store.status()).members
          .values()
          .reduce((sum, it) => sum + ('counters' in it ? it.counters.reads : 0), 0);
      const before = await reads();
      await store.getMany(Array(20).fill('k'));
      expect(await reads()).toBe(before + 20);
    }));

  it('let virtual time pass in a polling loop', () =>
    simulate(3, async (system, world) => {
      const store = await start(system, SMALL);
      await sharedGet(store, 'flag');
      const writing = world.sleep(50).then(() => store.put('flag', true));
      let polls = 0;
      while (polls < 10_000 && !(await store.get('flag'))) polls++;
      expect(polls).toBeLessThan(10_000);
      await writing;
    }));

  it('do not use the table of a member that has restarted or stopped', () =>
    simulate(2, async (system, world) => {
      const store = await start(system, { nodes: ['n1'], partitions: 16, storage: { directory: '/data' } });
      const client = await system.spawn(StoreClient, undefined, { node: 'n2' });
      await store.put('k', 'old');
      expect(await sharedGet(store, 'k')).toBe('old');
      for (let n = 0; n < 10; n++) await client.ask.get({ key: 'k' });
      world.crash('n1');
      await world.sleep(5_000);
      await store.put('k', 'new');
      for (let n = 0; n < 2; n++) expect(await client.ask.get({ key: 'k' })).toEqual({ value: 'new' });
      expect(await sharedGet(store, 'k')).toBe('new');
      await system.stop((await system.whereis('dht/n1'))!);
      for (let n = 0; n < 2; n++) expect(await codeOf(store.get('k'))).toBe('TROUPE_DHT_UNAVAILABLE');
    }));

  it('on threads: yield to timers, validate their input, and end with the handle', async () => {
    await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
    await using store = await start(system, { nodes: ['n1'], partitions: 16 });
    const handle = await attach(system);
    await store.put('k', new Uint8Array([1, 2]));
    ((await sharedGet(handle, 'k')) as Uint8Array).fill(0);
    expect(await sharedGet(handle, 'k')).toEqual(new Uint8Array([1, 2]));
    let hasFired = false;
    setTimeout(() => (hasFired = true), 10);
    for (let n = 0; n < 1e6 && !hasFired; n++) await handle.get('k');
    expect(hasFired).toBe(true);
    expect(await codeOf(handle.get('k', { r: 0 }))).toBe('TROUPE_DHT_INVALID');
    expect(await codeOf(handle.get('k', { signal: AbortSignal.abort() }))).toBe('TROUPE_DHT_ABANDONED');
    await handle.close();
    expect(await codeOf(handle.get('k'))).toBe('TROUPE_DHT_NOT_RUNNING');
  });
});

/** A store on the simulated disk. */
import type { System } from 'troupe';
import { type StartOptions, start } from 'troupe/dht';
import type { Disk } from 'troupe/storage';
import { describe, expect, it, vi } from 'vitest';
import { codeOf, keysOf, simulate } from './fixtures/simulate.ts';

const ONE = { nodes: ['n1'], partitions: 4, probeInterval: 1_000, storage: { directory: '/data' } } as const;
const THREE = { ...ONE, nodes: ['n1', 'n2', 'n3'] } as const;
const CHANGES = ['writeFile', 'makeDirectory', 'rename', 'remove', 'syncDirectory', 'openVolume'] as const;

/** Lets the main node make `count` changes to the disk. Later changes fail, so nothing can be cleaned up. */
function failDiskAfter(system: System, count: number): Disposable {
  const disk = system.kernel.host.disk as Disk;
  let left = count;
  const spies = CHANGES.map((method) => {
    const change = disk[method].bind(disk) as (...args: unknown[]) => never;
    const failing = (...args: unknown[]) => (left-- > 0 ? change(...args) : Promise.reject(new Error('killed')));
    return vi.spyOn(disk, method).mockImplementation(failing);
  });
  return { [Symbol.dispose]: () => void spies.map((spy) => spy.mockRestore()) };
}

const opened = (system: System, options: StartOptions) => codeOf(start(system, options).then((store) => store.close()));

describe('a store on disk', () => {
  it('completes a first start that was interrupted at any change to the disk', () =>
    simulate(1, async (system, world) => {
      let count = 0;
      for (let outcome = ''; outcome !== 'resolved'; count++) {
        const options = { ...ONE, storage: { directory: `/data/${count}` } };
        {
          using _killed = failDiskAfter(system, count);
          outcome = await opened(system, options);
        }
        await using store = await start(system, options);
        await store.put('key', count);
        expect(await world.disk.list(options.storage.directory)).toEqual(['members', 'raft', 'store.json']);
      }
      expect(count).toBeGreaterThan(15);
    }));

  it('remembers when its keys expire', () =>
    simulate(1, async (system, world) => {
      const first = await start(system, ONE);
      await Promise.all([first.put('short', 1, { ttl: 10_000 }), first.put('long', 2, { ttl: 3_600_000 })]);
      await first.close();
      await using store = await start(system, ONE);
      expect(await store.getMany(['short', 'long'])).toEqual([1, 2]);
      await world.sleep(10_000);
      expect(await store.getMany(['short', 'long'])).toEqual([undefined, 2]);
    }));

  it('repeats a join that was interrupted at any time', () =>
    simulate(2, async (system, world) => {
      const outcomes = new Set<string>();
      for (let delay = 0; !outcomes.has('resolved'); delay = Math.ceil(1.5 * delay + 1)) {
        const options = { ...ONE, storage: { directory: `/data/${delay}` } };
        const first = await start(system, options);
        await Promise.all(keysOf(5).map((key) => first.put(key, key)));
        const joining = codeOf(first.join({ id: 'b', node: 'n2' }));
        await world.sleep(delay);
        await first.close();
        outcomes.add(await joining);
        if (outcomes.has('resolved')) break;
        await using store = await start(system, options);
        await store.join({ id: 'b', node: 'n2' });
        expect((await store.status()).members.get('b')).toMatchObject({ role: 'active', keys: 5 });
        expect(await codeOf(store.join({ id: 'b', node: 'n2' }))).toBe('TROUPE_DHT_DUPLICATE_MEMBER');
      }
      expect(outcomes.size).toBeGreaterThan(1);
    }));

  it('finishes a leave that could not delete its files', () =>
    simulate(2, async (system, world) => {
      const options = { ...ONE, nodes: ['n1', 'n2'] };
      {
        await using store = await start(system, options);
        using _killed = vi.spyOn(system.kernel.host.disk as Disk, 'remove').mockRejectedValue(new Error('killed'));
        await store.leave('n2');
      }
      expect(await world.disk.volumesIn('/data/members')).toEqual(['n1', 'n2']);
      expect(await opened(system, options)).toBe('resolved');
      expect(await world.disk.volumesIn('/data/members')).toEqual(['n1']);
    }));

  it('rejects an older copy of a volume that a restarted thread has created', () =>
    simulate(3, async (system, world) => {
      const store = await start(system, THREE);
      await world.disk.remove('/data/members/n3');
      await system.kill('n3');
      await store.rebalanced();
      const older = world.disk.copy('/data/members/n3');
      await store.close();
      world.disk.replace(older);
      expect(await opened(system, THREE)).toBe('TROUPE_GROUP_STORE_OUTDATED');
    }));

  it('reopens with the founders or the current members', () =>
    simulate(4, async (system) => {
      expect(await opened(system, THREE)).toBe('resolved');
      {
        await using store = await start(system, THREE);
        await store.put('key', 1);
        await store.join('n4');
        await store.leave('n1');
      }
      for (const nodes of [THREE.nodes, ['n2', 'n3', 'n4']]) {
        await using store = await start(system, { ...THREE, nodes });
        expect([await store.get('key'), store.ring.members.map(({ id }) => id)]).toEqual([1, ['n2', 'n3', 'n4']]);
      }
    }));

  it('rejects an older copy of a member, and refills it once the copy is deleted', () =>
    simulate(3, async (system, world) => {
      expect(await opened(system, THREE)).toBe('resolved');
      const older = world.disk.copy('/data/members/n3');
      expect(await opened(system, THREE)).toBe('resolved');
      world.disk.replace(older);
      expect(await opened(system, THREE)).toBe('TROUPE_GROUP_STORE_OUTDATED');
      await world.disk.remove('/data/members/n3');
      for (const _ of [1, 2]) expect(await opened(system, THREE)).toBe('resolved');
    }));

  it.each([
    [['raft/n1', 'raft/n2'], 2],
    [['raft'], undefined],
  ])('recovers from one member without %j', (logs, strong) =>
    simulate(3, async (system, world) => {
      const options = { ...THREE, nodes: ['n1', 'n2'], strongPrefixes: ['!'] };
      {
        await using store = await start(system, options);
        await store.join('n3');
        await Promise.all([store.put('key', 1, { w: 3 }), store.put('!key', 2)]);
      }
      for (const path of ['members/n1', 'members/n2', ...logs]) await world.disk.remove(`/data/${path}`);
      expect(await opened(system, options)).toBe('TROUPE_STORAGE_MISSING');
      for (const acceptDataLoss of [true, false]) {
        await using store = await start(system, { ...options, acceptDataLoss });
        await store.rebalanced();
        expect(await store.getMany(['key', '!key'])).toEqual([1, strong]);
        expect((await store.status()).members.get('n1')).toMatchObject({ keys: 1 });
        expect(await world.disk.volumesIn('/data/raft')).toEqual(THREE.nodes);
      }
    }),
  );

  it('refills a lost member, but never starts empty unless the loss is accepted', () =>
    simulate(3, async (system, world) => {
      expect(await opened(system, { ...THREE, storage: { directory: '/data', create: false } })).toBe(
        'TROUPE_STORAGE_MISSING',
      );
      {
        await using store = await start(system, THREE);
        await store.put('key', 1, { w: 3 });
        expect(await opened(system, { ...THREE, name: 'second' })).toBe('TROUPE_STORAGE_LOCKED');
      }
      await world.disk.remove('/data/members/n1');
      {
        await using store = await start(system, THREE);
        await store.rebalanced();
        expect((await store.status()).members.get('n1')).toMatchObject({ keys: 1 });
      }
      await world.disk.remove('/data/members');
      expect(await opened(system, THREE)).toBe('TROUPE_STORAGE_MISSING');
      {
        await using store = await start(system, { ...THREE, acceptDataLoss: true });
        await store.rebalanced();
        expect(await store.get('key')).toBeUndefined();
      }
      await world.disk.remove('/data/raft');
      expect(await opened(system, THREE)).toBe('TROUPE_STORAGE_MISSING');
      await world.disk.remove('/data/store.json');
      expect(await opened(system, THREE)).toBe('TROUPE_DHT_FOREIGN_DIRECTORY');
    }));
});

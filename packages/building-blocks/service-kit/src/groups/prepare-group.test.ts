import { testSystem } from '@troupe/actors/testkit';
import { nodeId } from '@troupe/protocol';
import type { StoreBatch } from '@troupe/storage';
import { testDirectory } from '@troupe/test/directories';
import { expect, it, vi } from 'vitest';
import { RestoredCounters } from '../backup/restored-counters.ts';
import { type ClientHost, clientHost } from '../client-host.ts';
import { locationOf } from '../volumes/location.ts';
import { type VolumeErrors, Volumes } from '../volumes/volumes.ts';
import { removeMarker, writeMarker } from './creation-marker.ts';
import { placementOf } from './placement.ts';
import { type GroupPlan, prepareGroup } from './prepare-group.ts';
import { askPresences, type PresenceRef } from './presence.ts';

it('gives up on a new group whose other processes never start, and names them', async () => {
  await using system = testSystem();
  // A system without a cluster behaves like a process that sees no other.
  const host = Object.assign(clientHost(system), { process: 'a', processOf: () => 'a' });
  const placement = placementOf(host, { processes: ['a', 'b', 'c'] });
  const plan = {
    protocol: 'raft',
    group: 'g',
    placement,
    storage: 'memory',
    volumes: new Volumes({} as VolumeErrors),
  } as const;
  const failure = prepareGroup(host, { ...plan, createStores: async () => {} }).catch((error: unknown) => error);
  await system.advance(1_000);
  expect(await askPresences(host)).toMatchObject([{ self: 'a', phase: 'empty' }]);
  await system.advance(60_000);
  expect(await failure).toMatchObject({ code: 'TROUPE_GROUP_INCOMPLETE', data: { missing: ['b', 'c'] } });
  expect(await askPresences(host)).toEqual([]);
});

/** Leaves the stores of a, b and c as a kill at the end of their creation does. Returns a function that starts again. */
async function interruptCreation(host: ClientHost, first: Partial<GroupPlan>, withData = '') {
  const storage = { directory: testDirectory(), create: true };
  const prepare = (nodes: string, more: Partial<GroupPlan> = {}) =>
    prepareGroup(host, {
      protocol: 'raft',
      group: 'g',
      placement: placementOf(host, { nodes: Object.fromEntries([...nodes].map((self) => [self, host.node])) }),
      storage,
      volumes: new Volumes({ foreign: 'TROUPE_STORAGE_OWNER' } as unknown as VolumeErrors),
      async createStores(locations, origin, volumes) {
        await volumes.createAll(locations, undefined, origin, (volume, { self }) => {
          if (withData.includes(self))
            volume.open('log', { create: true }).write({ append: { from: 1, entries: [Uint8Array.of(1)] } });
        });
        throw new Error('killed while creating');
      },
      ...more,
    });
  await expect(prepare('abc', first)).rejects.toThrow('killed while creating');
  return prepare;
}

it('keeps the stores of an interrupted creation once a shorter list of members has run on them', async () => {
  await using system = testSystem();
  const host = clientHost(system);
  const prepare = await interruptCreation(host, {});
  {
    await using shorter = await prepare('bc');
    await shorter.record.started(nodeId('b'), { stop: async () => {} });
  }
  await using group = await prepare('abc');
  expect(await host.disk.list(`${group.locate(nodeId('b'))?.path}`)).toContain('group.json');
});

it.each<[string, string, Partial<GroupPlan>, string]>([
  ['keeps the stores on which release 0.2 has run', 'bc', {}, 'kept'],
  ['keeps them if the first member has run too', 'abc', { record: {} }, 'kept'],
  ['repeats a creation that writes its own data', 'ab', {}, 'killed while creating'],
])('%s', async (_name, withData, plan, expected) => {
  await using system = testSystem();
  const prepare = await interruptCreation(clientHost(system), plan, withData);
  expect(await prepare('abc', plan).then(() => 'kept', String)).toContain(expected);
});

it.each<[string, string, Partial<GroupPlan>]>([
  ['a restore', 'old@one@1', { restore: { file: 'backup', id: 'one' } }],
  ['another group', 'old', { group: 'h', record: {} }],
])('keeps the stores that were created beside the marker of %s', async (_name, origin, plan) => {
  await using system = testSystem();
  const [host, storage] = [clientHost(system), { directory: testDirectory(), create: true }];
  const prepare = await interruptCreation(host, { storage }, 'abc');
  const locate = (self: string) => locationOf(storage.directory, 'g', nodeId(self));
  await removeMarker(host.disk, locate('a'));
  await writeMarker(host.disk, locate('b'), { group: plan.group ?? 'g', members: [nodeId('b'), nodeId('c')], origin });
  expect(await prepare('bc', { ...plan, storage }).then(() => 'kept', String)).toMatch(/kept|other data/);
});

it('makes the removal of a marker durable although a store is missing', async () => {
  await using system = testSystem();
  const [host, directory] = [clientHost(system), testDirectory()];
  const prepare = await interruptCreation(host, { storage: { directory, create: true } });
  await host.disk.remove(`${directory}/a.creating`);
  using sync = vi.spyOn(host.disk, 'syncDirectory');
  await using _group = await prepare('abd', { storage: { directory } });
  expect(sync).toHaveBeenCalledWith(directory);
});

it('repeats a restore that release 0.2 began, and keeps every store with data', async () => {
  await using system = testSystem();
  const host = clientHost(system);
  const plan = { storage: { directory: testDirectory() }, restore: { file: 'backup', id: 'one' } };
  const prepare = await interruptCreation(host, plan, 'ab');
  await expect(prepare('abc', plan)).rejects.toThrow('killed while creating');
  const kept = await host.disk.volumesIn(`${plan.storage.directory}/.replaced`);
  expect(kept.map((name) => name[0]).sort()).toEqual(['a', 'b']);
});

it.each<[string, StoreBatch, string[]]>([
  ['only another value', { values: { identity: Uint8Array.of(2) } }, []],
  ['a further entry', { append: { from: 2, entries: [Uint8Array.of(2)] } }, ['b']],
  ['another entry', { append: { from: 1, entries: [Uint8Array.of(2)] } }, ['b']],
  ['a compacted log', { compact: 2 }, ['b']],
  ['a snapshot', { chunks: [{ blob: 'snapshot', index: 0, bytes: Uint8Array.of(2) }] }, ['b']],
])('repeats a restore without deleting changes if a store has %s', async (_name, batch, expected) => {
  await using system = testSystem();
  const host = clientHost(system);
  const storage = { directory: testDirectory() };
  const restore = { file: 'backup', id: 'one', counters: new RestoredCounters({ createdAt: host.wall() }) };
  const prepare = await interruptCreation(host, { storage, restore }, 'abc');
  await new Volumes({} as VolumeErrors, host.disk).use(
    locationOf(storage.directory, 'g', nodeId('b')),
    undefined,
    (volume) => {
      volume.open('log').write(batch);
      return volume.sync();
    },
  );
  await expect(prepare('abc', { storage, restore })).rejects.toThrow('killed while creating');
  expect((await host.disk.volumesIn(`${storage.directory}/.replaced`)).map((name) => name[0])).toEqual(expected);
});

it('rejects an unfinished restore when the list lacks the member that holds its marker', async () => {
  await using system = testSystem();
  const prepare = await interruptCreation(clientHost(system), { restore: { file: 'backup', id: 'one' } });
  await expect(prepare('bc')).rejects.toMatchObject({ code: 'TROUPE_RESTORE_MISMATCH' });
});

it('founds a group although a former group of that name has reported to it', async () => {
  await using system = testSystem();
  const host = Object.assign(clientHost(system), { process: 'a', processOf: () => 'a' });
  const former = { self: nodeId('b'), origin: 'former', progress: [], intents: [], running: { base: 0, runs: [] } };
  const name = { protocol: 'raft', group: 'g' };
  const find = host.find.bind(host);
  vi.spyOn(host, 'find').mockImplementationOnce(async (key) => {
    for (const ref of await find(key)) await (ref as PresenceRef).ask.describe({ ...name, record: former });
    return [];
  });
  await using group = await prepareGroup(host, {
    ...name,
    placement: placementOf(host, { processes: ['a'] }),
    storage: { directory: testDirectory(), create: true },
    volumes: new Volumes({} as VolumeErrors),
    record: {},
    createStores: (locations, origin, volumes) => volumes.createAll(locations, undefined, origin, () => {}),
  });
  await group.record.started(nodeId('a'), { stop: async () => {} });
  expect(group.record.rejectionOf(nodeId('a'))).toBeUndefined();
});

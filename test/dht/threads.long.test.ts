import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createSystem, type System } from 'troupe';
import { start as startCache } from 'troupe/cache';
import { type DhtHandle, start } from 'troupe/dht';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { suiteDirectory } from '../directories.ts';
import { LateWriter } from './fixtures/clients.ts';
import { codeOf, keysOf } from './fixtures/simulate.ts';

const KEYS = [...keysOf(100), '', '__proto__', '\ud800', '!strong'];
const on = (node: string, ...ids: string[]) => ids.map((id) => ({ id, node }));

let system: System;
const root = suiteDirectory();

beforeAll(async () => {
  system = await createSystem({ nodes: 1, logLevel: 'fatal' });
});

afterAll(async () => {
  await system[Symbol.asyncDispose]();
});

function optionsIn(name: string, nodes = on('main', 'a', 'b', 'c')) {
  return {
    nodes,
    partitions: 16,
    strongPrefixes: ['!'],
    quorumTimeout: 30_000,
    storage: { directory: join(root, name) },
  };
}

const fill = (store: DhtHandle) => Promise.all(KEYS.map((key) => store.put(key, { key })));
const readAll = (store: DhtHandle) => Promise.all(KEYS.map((key) => store.get(key)));
const VALUES = KEYS.map((key) => ({ key }));

it('reopens with its keys, deletions and changed members, and refills a member whose files are gone', {
  tags: 'full',
}, async () => {
  const options = optionsIn('reopened');
  const { directory } = options.storage;
  {
    await using store = await start(system, options);
    await fill(store);
    await store.put('deleted', 1);
    await store.delete('deleted');
    await store.join({ id: 'd', node: 'main' });
    await store.leave('a');
    expect(await readdir(join(directory, 'members'))).toEqual(['b', 'c', 'd']);
  }
  expect(await codeOf(start(system, options))).toBe('TROUPE_OPTION_INVALID');
  for (const kind of ['members', 'raft']) await rm(join(directory, kind, 'b'), { recursive: true });
  await using store = await start(system, { ...options, nodes: on('main', 'a', 'b', 'c', 'd') });
  expect((await store.rebalanced()).keys).toBeGreaterThanOrEqual(KEYS.length - 1);
  expect(await readAll(store)).toEqual(VALUES);
  expect(await store.get('deleted')).toBeUndefined();
  expect(await readdir(join(directory, 'raft'))).toEqual(['b', 'c', 'd']);
  await store.remove('c');
  expect(await codeOf(store.join({ id: 'c', node: 'main' }))).toBe('TROUPE_DHT_FOREIGN_DIRECTORY');
});

it('loses no acknowledged write when the thread of all members is killed', async () => {
  await using store = await start(system, optionsIn('killed', on('n1', 'a', 'b', 'c')));
  await fill(store);
  await system.kill('n1');
  await system.whenUp('n1');
  await store.rebalanced();
  expect(await readAll(store)).toEqual(VALUES);
  expect(store.ring.epoch).toBe(1);
});

it("rejects another store's files and changes nothing", async () => {
  const [ours, theirs] = [optionsIn('ours', on('main', 'a')), optionsIn('theirs', on('main', 'a'))];
  for (const options of [ours, theirs]) {
    await using store = await start(system, options);
    await store.put('owner', options.storage.directory);
  }
  expect(await codeOf(start(system, { ...ours, name: 'other' }))).toBe('TROUPE_DHT_FOREIGN_DIRECTORY');
  expect(await codeOf(start(system, { ...ours, n: 2 }))).toBe('TROUPE_DHT_WRONG_RING');

  const member = (options: typeof ours): string => join(options.storage.directory, 'members', 'a');
  await rm(member(theirs), { recursive: true });
  await cp(member(ours), member(theirs), { recursive: true });
  expect(await codeOf(start(system, theirs))).toBe('TROUPE_STORAGE_OWNER');

  const documents = optionsIn('documents');
  await mkdir(documents.storage.directory);
  await writeFile(join(documents.storage.directory, 'letter.txt'), '');
  expect(await codeOf(start(system, documents))).toBe('TROUPE_DHT_FOREIGN_DIRECTORY');
  expect(existsSync(join(documents.storage.directory, 'raft'))).toBe(false);

  await using store = await start(system, ours);
  expect(await store.get('owner')).toBe(ours.storage.directory);
});

it('serves an older actor until that actor has stopped in a drain', { tags: 'full' }, async () => {
  const options = optionsIn('drained');
  await using draining = await createSystem({ nodes: 1, logLevel: 'fatal' });
  const writer = await draining.spawn(LateWriter, undefined, { node: 'n1' });
  await start(draining, options);
  await startCache(draining, { nodes: ['n1'] });
  writer.tell.write('queued');
  expect(await draining.drain(60_000)).toMatchObject({ isComplete: true });
  await using store = await start(system, options);
  expect(await Promise.all(['queued', 'stopped', '!stopped'].map((key) => store.get(key)))).toEqual([1, 1, 1]);
});

it('transfers no faster than bytesPerSecond', async () => {
  const rebalance = { concurrency: 1, bytesPerSecond: 100_000, chunkBytes: 1_000 };
  await using store = await start(system, { nodes: on('main', 'a'), rebalance });
  await Promise.all(keysOf(400).map((key) => store.put(key, 'x'.repeat(100))));
  const started = performance.now();
  const { bytes, keys } = await store.join({ id: 'b', node: 'main' });
  expect(keys).toBe(400);
  // The last chunk is not followed by a pause.
  expect(performance.now() - started).toBeGreaterThan((0.8 * 1_000 * bytes) / rebalance.bytesPerSecond);
});

it('accepts a burst that is much larger than the buffers between threads', async () => {
  const [keys, value] = [keysOf(200), 'x'.repeat(100_000)];
  const options = { nodes: on('n1', 'a'), quorumTimeout: 30_000 };
  await using store = await start(system, options);
  await using cache = await startCache(system, options);
  await Promise.all(keys.flatMap((key) => [store.put(key, value), cache.set(key, value)]));
  expect([(await store.keys()).length, (await cache.stats()).entries]).toEqual([200, 200]);
});

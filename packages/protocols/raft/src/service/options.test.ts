import type { System } from '@troupe/actors';
import { MemoryDisk } from '@troupe/storage';
import { createSystem } from 'troupe';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type KeyValueCommand, keyValue } from '../index.ts';
import { bootstrap } from './bootstrap.ts';
import { defineRaft } from './define-raft.ts';
import { startLed } from './fixtures/led.ts';
import { Store } from './fixtures/store.ts';
import { type KeyValueHandle, KeyValueStore } from './key-value-store.ts';

const three = { a: 'main', b: 'main', c: 'main' };
const put = (value: unknown): KeyValueCommand => ({ kind: 'put', key: 'k', value });
const get = { kind: 'get', key: 'k' } as const;
const invalid = { code: 'TROUPE_OPTION_INVALID' };

let system: System;
beforeEach(async () => {
  system = await createSystem({ logLevel: 'fatal' });
});
afterEach(async () => {
  await system[Symbol.asyncDispose]();
});

describe('a handle', () => {
  const METHODS: Readonly<Record<string, (handle: KeyValueHandle, options: object) => Promise<unknown>>> = {
    propose: (handle, options) => handle.propose(put(1), options),
    read: (handle, options) => handle.read(get, options),
    'read of one': (handle, options) => handle.read(get, { node: 'a', ...options }),
    follow: (handle, options) => handle.follow(() => get, options).next(),
    changeMembership: (handle, options) => handle.changeMembership({ kind: 'leave-joint' }, options),
    transferLeadership: (handle, options) => handle.transferLeadership(null, options),
    takeSnapshot: (handle, options) => handle.takeSnapshot('a', options),
    join: (handle, options) => handle.join('d', { node: 'main', ...options }),
    remove: (handle, options) => handle.remove('a', options),
    backup: (handle, options) => handle.backup('nowhere/at/all', options),
  };

  it('rejects an invalid or misspelt option in every method, and still serves other calls', async () => {
    await using handle = await startLed(system, { machine: Store, nodes: three, storage: 'memory' });
    const wrong = [{ timeout: Number.NaN }, { timeout: '5' }, { timeout: -1 }, { signal: {} }, { timeot: 5 }];
    for (const [name, call] of Object.entries(METHODS))
      for (const options of wrong) {
        const refused = expect(call(handle, options), name).rejects.toMatchObject(invalid);
        const [result, answer] = await Promise.all([handle.propose(put(name)), handle.read(get)]);
        expect([result.kind, answer.kind]).toEqual(['put', 'entry']);
        await refused;
      }
    expect(handle.nodes).toEqual(['a', 'b', 'c']);
  });

  it('rejects an invalid consistency, role, range and watcher', async () => {
    await using handle = await startLed(system, { machine: Store, nodes: { a: 'main' }, storage: 'memory' });
    using store = new KeyValueStore(handle);
    await expect(handle.read(get, { consistency: 'strong' as never })).rejects.toMatchObject(invalid);
    await expect(handle.join('d', { node: 'main', as: 'leader' as never })).rejects.toMatchObject(invalid);
    await expect(store.range({ prefx: 'k' } as never)).rejects.toMatchObject(invalid);
    await expect(store.watch({ prefx: 'k' } as never).next()).rejects.toMatchObject(invalid);
    expect(() => handle.watch(undefined as never)).toThrow('a function');
  });

  it('reports which part of a command cannot be stored', async () => {
    await using handle = await startLed(system, { machine: Store, nodes: { a: 'main' }, storage: 'memory' });
    let deep: unknown = 0;
    for (let level = 0; level < 1_000; level++) deep = [deep];
    const wrong: [unknown, string][] = [
      [{ due: [1, new WeakSet()] }, 'at command.value.due[1]'],
      [{ run: () => 1 }, 'at command.value.run, got a function'],
      [deep, 'at command.value[0]'],
    ];
    for (const [value, message] of wrong) await expect(handle.propose(put(value))).rejects.toThrow(message);
  });

  it('that was not awaited is rejected by KeyValueStore', () => {
    expect(() => new KeyValueStore(Promise.resolve() as never)).toThrow('what start resolves with (await it)');
  });
});

describe('a cluster', () => {
  it.each<[string, object]>([
    ['no members', { nodes: [] }],
    ['no members by name', { nodes: {} }],
    ['a member twice', { nodes: ['main', 'main'] }],
    ['no machine', { machine: undefined }],
    ['no storage', { storage: undefined }],
    ['a misspelt directory', { storage: { path: 'x' } }],
    ['a member whose store would be elsewhere', { nodes: { '../h': 'main' }, storage: { directory: 'x' } }],
  ])('is not started with %s', async (_, wrong) => {
    const options = { machine: Store, nodes: three, storage: 'memory', ...wrong } as never;
    await expect(startLed(system, options)).rejects.toMatchObject(invalid);
  });

  it('explains the option nodes if it is given a number', async () => {
    const options = { machine: Store, nodes: 3, storage: 'memory' } as never;
    await expect(startLed(system, options)).rejects.toThrow("Expected nodes to be names of nodes, ['n1', 'n2'], or");
  });

  it.each<[string, object]>([
    ['no members', { nodes: [] }],
    ['a member twice', { nodes: ['a', 'a'] }],
    ['a misspelt option', { node: ['a'] }],
    ['no list of members', { nodes: undefined }],
    ['a member whose store would be elsewhere', { nodes: ['a', '../../h'] }],
  ])('is not bootstrapped with %s, and nothing is created', async (_, wrong) => {
    const disk = new MemoryDisk();
    const opened: string[] = [];
    const openVolume = ({ path, ...options }: { path: string; owner: string; create?: boolean }) => {
      opened.push(path);
      return disk.open(path, options);
    };
    const options = { name: 'c', nodes: ['a', 'b'], directory: 'x', openVolume, ...wrong } as never;
    await expect(bootstrap(options)).rejects.toMatchObject(invalid);
    expect(opened).toEqual([]);
  });

  it('is not defined with an unknown setting', () => {
    for (const wrong of [{ snapshotEntries: 1 }, { raft: { snapshotEntry: 1 } }, { sessions: { lifetime: 1 } }])
      expect(() => defineRaft(import.meta, 'Misspelt', keyValue(), wrong as never)).toThrow('among');
  });
});

describe('a machine', () => {
  it('is rejected if it lacks a method that is only needed once the log is long', () => {
    const forgetful = { create: () => null, apply: () => null, query: () => null, restore: () => null };
    expect(() => defineRaft(import.meta, 'Forgetful', forgetful as never)).toThrow('machine.snapshot');
  });
});

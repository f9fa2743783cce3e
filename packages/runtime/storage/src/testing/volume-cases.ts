/** The conformance suite for `Volume` implementations. */

import { deepStrictEqual, strictEqual } from 'node:assert';
import type { StoreBatch } from '../store.ts';
import { HISTORY_CASE } from './history-case.ts';
import { LOG_CASES } from './log-cases.ts';
import { bytesOf, EMPTY, modelOf } from './store-model.ts';
import { expectRejection, made, OWNER, type VolumeCase } from './volume-case.ts';

const OWN_CASES: readonly VolumeCase[] = [
  {
    name: 'never creates a volume or store without the create option',
    async run(harness) {
      const path = harness.freshPath();
      await expectRejection(() => harness.open(path, { owner: OWNER }), 'TROUPE_STORAGE_MISSING');
      const volume = await harness.open(path, { owner: OWNER, create: true });
      await expectRejection(() => volume.open('log'), 'TROUPE_STORAGE_MISSING');
      volume.open('log', { create: true });
      deepStrictEqual(volume.stores(), ['log']);
      await volume.close();
    },
  },
  {
    name: 'never creates a volume or store over an existing one',
    async run(harness) {
      const { path, volume } = await made(harness);
      await expectRejection(() => volume.open('log', { create: true }), 'TROUPE_STORAGE_EXISTS');
      await expectRejection(() => harness.open(path, { owner: OWNER, create: true }), 'TROUPE_STORAGE_EXISTS');
      deepStrictEqual(volume.stores(), ['log']);
      await volume.close();
    },
  },
  {
    name: 'can be opened only by its owner',
    async run(harness) {
      const { path, volume, store } = await made(harness);
      await expectRejection(() => harness.open(path, { owner: 'other/n1' }), 'TROUPE_STORAGE_OWNER');
      strictEqual(volume.owner, OWNER);
      // The rejected attempt must not affect the open volume.
      store.write({ append: { from: 1, entries: [bytesOf('a')] } });
      await store.sync();
      await volume.close();
    },
  },
  {
    name: 'keeps stores apart, and makes them durable together',
    async run(harness) {
      const { path, volume, store } = await made(harness);
      const other = volume.open('other', { create: true });
      store.write({ append: { from: 1, entries: [bytesOf('a')] }, values: { term: bytesOf('1') } });
      other.write({ append: { from: 1, entries: [bytesOf('b')] }, values: { term: bytesOf('2') } });
      await store.sync();
      await volume.close();
      const again = await harness.open(path, { owner: OWNER });
      deepStrictEqual(again.stores(), ['log', 'other']);
      deepStrictEqual(modelOf(again.open('log')), { ...EMPTY, log: ['a'], values: { term: '1' } });
      deepStrictEqual(modelOf(again.open('other')), { ...EMPTY, log: ['b'], values: { term: '2' } });
      await again.close();
    },
  },
  {
    name: 'drops a store with its contents, and lets its name be reused',
    async run(harness) {
      const { path, volume, store } = await made(harness);
      const other = volume.open('other', { create: true });
      const all: StoreBatch = {
        compact: 3,
        append: { from: 3, entries: ['a', 'b'].map(bytesOf) },
        values: { term: bytesOf('1'), vote: bytesOf('n1') },
        chunks: [{ blob: 's', index: 0, bytes: bytesOf('x') }],
      };
      for (const each of [store, other]) each.write(all);
      await volume.sync();
      // Unsynced writes must be dropped too.
      store.write({ append: { from: 5, entries: [bytesOf('c')] }, values: { vote: null, more: bytesOf('2') } });
      volume.drop('log');
      await expectRejection(() => store.get('term'), 'TROUPE_STORAGE_REVOKED');
      await expectRejection(() => volume.open('log'), 'TROUPE_STORAGE_MISSING');
      await expectRejection(() => volume.drop('log'), 'TROUPE_STORAGE_MISSING');
      deepStrictEqual(volume.stores(), ['other']);
      await volume.sync();
      // Take the volume over without closing it.
      let again = await harness.open(path, { owner: OWNER });
      deepStrictEqual(again.stores(), ['other']);
      again.open('log', { create: true }).write({ values: { term: bytesOf('2') } });
      again.drop('other');
      await again.sync();
      await again.close();
      again = await harness.open(path, { owner: OWNER });
      deepStrictEqual(again.stores(), ['log']);
      deepStrictEqual(modelOf(again.open('log')), { ...EMPTY, values: { term: '2' } });
      await again.close();
    },
  },
  {
    name: 'revokes the older handle when a store is reopened',
    async run(harness) {
      const { volume, store } = await made(harness);
      store.write({ append: { from: 1, entries: [bytesOf('a')] } });
      const newer = volume.open('log');
      await expectRejection(() => store.write({}), 'TROUPE_STORAGE_REVOKED');
      await expectRejection(() => store.sync(), 'TROUPE_STORAGE_REVOKED');
      deepStrictEqual(modelOf(newer).log, ['a']);
      await volume.close();
    },
  },
  {
    name: 'revokes the older handle and keeps synced writes when a volume is reopened',
    async run(harness) {
      const { path, volume, store } = await made(harness);
      store.write({ append: { from: 1, entries: [bytesOf('a')] } });
      await store.sync();
      const newer = await harness.open(path, { owner: OWNER });
      await expectRejection(() => store.write({}), 'TROUPE_STORAGE_REVOKED');
      await expectRejection(() => volume.sync(), 'TROUPE_STORAGE_REVOKED');
      deepStrictEqual(modelOf(newer.open('log')).log, ['a']);
      await newer.close();
    },
  },
  {
    name: 'completes syncs that were requested before close',
    async run(harness) {
      const { path, volume, store } = await made(harness);
      store.write({ append: { from: 1, entries: [bytesOf('a')] } });
      const syncs = [store.sync()];
      await Promise.resolve();
      store.write({ append: { from: 2, entries: [bytesOf('b')] } });
      syncs.push(store.sync());
      await Promise.all([volume.close(), ...syncs]);
      const again = await harness.open(path, { owner: OWNER });
      deepStrictEqual(modelOf(again.open('log')).log, ['a', 'b']);
      await again.close();
    },
  },
  {
    name: 'completes a mix of atOnce and ordinary syncs',
    async run(harness) {
      const { path, volume, store } = await made(harness);
      const syncs: Promise<void>[] = [];
      for (const [at, options] of [{}, { atOnce: true }, { atOnce: true }, {}].entries()) {
        store.write({ append: { from: at + 1, entries: [bytesOf(`${at}`)] } });
        syncs.push(volume.sync(options));
      }
      await Promise.all(syncs);
      await volume.close();
      const again = await harness.open(path, { owner: OWNER });
      deepStrictEqual(modelOf(again.open('log')).log, ['0', '1', '2', '3']);
      await again.close();
    },
  },
  {
    name: 'rejects calls after close',
    async run(harness) {
      const { volume, store } = await made(harness);
      await volume.close();
      await volume.close();
      for (const use of [
        () => store.get('term'),
        () => store.write({}),
        () => store.sync(),
        () => volume.sync(),
        () => volume.open('log'),
        () => volume.stores(),
        () => volume.backup(harness.freshPath()),
      ])
        await expectRejection(use, 'TROUPE_STORAGE_CLOSED');
    },
  },
  {
    name: 'backs up synced data while writes continue',
    async run(harness) {
      const { volume, store } = await made(harness);
      store.write({
        append: { from: 1, entries: [bytesOf('a')] },
        chunks: [{ blob: 's', index: 0, bytes: bytesOf('x') }],
      });
      await store.sync();
      const path = harness.freshPath();
      const copied = volume.backup(path);
      store.write({ append: { from: 2, entries: [bytesOf('b')] } });
      await copied;
      await expectRejection(() => volume.backup(path), 'TROUPE_STORAGE_EXISTS');
      await volume.close();
      const copy = await harness.open(path, { owner: OWNER });
      deepStrictEqual(modelOf(copy.open('log')), { ...EMPTY, log: ['a'], blobs: { s: ['x'] } });
      await copy.close();
    },
  },
  {
    name: 'waits for running backups before it closes',
    async run(harness) {
      const { volume, store } = await made(harness);
      store.write({ append: { from: 1, entries: [bytesOf('a'.repeat(100_000))] } });
      await store.sync();
      const paths = Array.from({ length: 8 }, () => harness.freshPath());
      const backups = paths.map((path) => volume.backup(path));
      await volume.close();
      await Promise.all(backups);
      for (const path of paths) {
        const copy = await harness.open(path, { owner: OWNER });
        strictEqual(copy.open('log').lastIndex, 1);
        await copy.close();
      }
    },
  },
  {
    name: 'restores a backup for the same or a new owner, but never over an existing volume',
    async run(harness) {
      const { path, volume, store } = await made(harness);
      store.write({ append: { from: 1, entries: [bytesOf('a')] }, values: { term: bytesOf('7') } });
      await store.sync();
      const backup = harness.freshPath();
      await volume.backup(backup);
      await expectRejection(() => harness.restore({ backup, path, owner: OWNER }), 'TROUPE_STORAGE_EXISTS');
      await volume.close();
      const missing = { backup: harness.freshPath(), path: harness.freshPath(), owner: OWNER };
      await expectRejection(() => harness.restore(missing), 'TROUPE_STORAGE_MISSING');
      const foreign = { backup, path: harness.freshPath(), owner: 'other/n1', newOwner: OWNER };
      await expectRejection(() => harness.restore(foreign), 'TROUPE_STORAGE_OWNER');
      await expectRejection(() => harness.open(foreign.path, { owner: OWNER }), 'TROUPE_STORAGE_MISSING');
      for (const newOwner of [undefined, 'other/n1']) {
        const restored = harness.freshPath();
        await harness.restore({ backup, path: restored, owner: OWNER, ...(newOwner !== undefined && { newOwner }) });
        if (newOwner !== undefined)
          await expectRejection(() => harness.open(restored, { owner: OWNER }), 'TROUPE_STORAGE_OWNER');
        const again = await harness.open(restored, { owner: newOwner ?? OWNER });
        deepStrictEqual(modelOf(again.open('log')), { ...EMPTY, log: ['a'], values: { term: '7' } });
        again.open('log').write({ append: { from: 2, entries: [bytesOf('b')] } });
        await again.sync();
        await again.close();
      }
      // Writes to the restored copies must not change the backup.
      const kept = await harness.open(backup, { owner: OWNER });
      deepStrictEqual(modelOf(kept.open('log')).log, ['a']);
      await kept.close();
    },
  },
  {
    name: 'completes the syncs of many concurrent writers',
    async run(harness) {
      const { path, volume, store } = await made(harness);
      let next = 1;
      const client = async () => {
        for (let round = 0; round < 20; round++) {
          store.write({ append: { from: next++, entries: [bytesOf(String(next))] } });
          await store.sync();
        }
      };
      await Promise.all(Array.from({ length: 16 }, client));
      await volume.close();
      const again = await harness.open(path, { owner: OWNER });
      deepStrictEqual(again.open('log').lastIndex, 320);
      await again.close();
    },
  },
];

/**
 * The conformance tests that every `Volume` implementation must pass.
 *
 * @example
 * for (const { name, run } of VOLUME_CASES) it(name, () => run(harness));
 */
export const VOLUME_CASES: readonly VolumeCase[] = [...OWN_CASES, ...LOG_CASES, HISTORY_CASE];

import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suiteDirectory } from '@troupe/test/directories';
import { afterAll, describe, expect, it } from 'vitest';
import type { Volume } from '../store.ts';
import type { Fault } from './limited.fixture.ts';
import type { LmdbVolume } from './lmdb-volume.ts';
import { openVolume } from './open-volume.ts';

const OWNER = 'cluster/n1';
const root = suiteDirectory();
const small = join(root, 'small');
mkdirSync(small);
const isMounted = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', small]).status === 0;
afterAll(() => {
  if (isMounted) execFileSync('umount', ['-l', small]);
});

const canLimit = spawnSync('prlimit', ['--version']).status === 0;
const hasProc = spawnSync('test', ['-d', '/proc/self/fd']).status === 0;

describe('an LMDB volume under disk faults', () => {
  it.skipIf(!canLimit)('loses nothing at a file size limit, and recovers (needs prlimit)', async () => {
    const path = await made(join(root, 'limited'));
    const { codes, refusedAt, lastIndex } = faulty(path, 'full');
    expect(codes).toEqual(['TROUPE_STORAGE_FULL', 'TROUPE_STORAGE_FULL', 'TROUPE_STORAGE_FULL']);
    expect(lastIndex).toBe(refusedAt + 3);
    await expectEntries(path, lastIndex);
  });

  it.skipIf(!canLimit || !hasProc)(
    'falls back to LMDB commits if the journal runs out of space (needs prlimit, /proc)',
    async () => {
      const path = await made(join(root, 'journal'));
      const { codes, journals, lastIndex } = faulty(path, 'journal-full');
      expect([codes, journals, lastIndex]).toEqual([[], 0, 150]);
      await expectEntries(path, lastIndex);
    },
  );

  it.skipIf(!hasProc)('reports a failure and stays unusable until it is reopened (needs /proc)', async () => {
    const path = await made(join(root, 'failed'));
    const { codes, lastIndex } = faulty(path, 'failed');
    expect(codes).toEqual(Array(5).fill('TROUPE_STORAGE_FAILED'));
    await expectEntries(path, lastIndex);
  });

  it('stops acknowledging writes once its files are removed or moved', async () => {
    const failed = { code: 'TROUPE_STORAGE_FAILED', message: expect.stringContaining('removed or moved') };
    for (const hasJournal of [false, true]) {
      const path = await made(join(root, `removed-${hasJournal}`));
      const volume = await openVolume({ path, owner: OWNER });
      if (hasJournal) await (volume as LmdbVolume).prepare();
      const store = volume.open('log');
      const sync = async () => {
        store.write({ append: { from: store.lastIndex + 1, entries: [entry(store.lastIndex + 1)] } });
        await volume.sync();
      };
      await sync();
      await sync();
      await sync();
      renameSync(path, `${path}-moved`);
      await expect(sync()).rejects.toMatchObject(failed);
      await volume.close();
      await expect(openVolume({ path, owner: OWNER })).rejects.toMatchObject({ code: 'TROUPE_STORAGE_MISSING' });
      renameSync(`${path}-moved`, path);
      await expectEntries(path, 4);
    }
  });

  it('fails the next sync without losing data if only its journal was removed', async () => {
    const path = await made(join(root, 'journal-removed'));
    const volume = await openVolume({ path, owner: OWNER });
    await (volume as LmdbVolume).prepare();
    const store = volume.open('log');
    const sync = async () => {
      store.write({ append: { from: store.lastIndex + 1, entries: [entry(store.lastIndex + 1)] } });
      await volume.sync();
    };
    await sync();
    // Let the volume cache the state of its directory.
    await new Promise((resolve) => setTimeout(resolve, 100));
    await sync();
    await sync();
    for (const name of readdirSync(path)) if (name.startsWith('journal')) rmSync(join(path, name));
    await expect(sync()).rejects.toMatchObject({ code: 'TROUPE_STORAGE_FAILED' });
    await volume.close();
    await expectEntries(path, 4);
  });

  it('fails the next sync without losing data if its lock file was removed', async () => {
    const path = await made(join(root, 'lock-removed'));
    const volume = await openVolume({ path, owner: OWNER });
    await (volume as LmdbVolume).prepare();
    const store = volume.open('log');
    store.write({ append: { from: 1, entries: [1, 2, 3].map(entry) } });
    await volume.sync();
    rmSync(join(path, 'lock.mdb'));
    store.write({ values: { term: entry(1) } });
    await expect(volume.sync()).rejects.toMatchObject({ code: 'TROUPE_STORAGE_FAILED' });
    await expectEntries(path, 3);
  });

  it('does not touch the journal of another volume moved to its path', async () => {
    // The eighth sync creates a journal, and cleans up if that fails.
    for (const syncs of [7, 20]) {
      const path = await made(join(root, `replaced-${syncs}`));
      const volume = await openVolume({ path, owner: OWNER });
      const store = volume.open('log');
      const sync = async () => {
        store.write({ values: { term: entry(1) } });
        await volume.sync();
      };
      for (let each = 0; each < syncs; each++) await sync();
      const other = await openVolume({ path: await made(`${path}-other`), owner: OWNER });
      await (other as LmdbVolume).prepare();
      if (syncs === 20) await (volume as LmdbVolume).prepare();
      renameSync(path, `${path}-moved`);
      renameSync(`${path}-other`, path);
      const files = readdirSync(path);
      if (syncs === 7) await expect(sync()).rejects.toMatchObject({ code: 'TROUPE_STORAGE_FAILED' });
      await volume.close();
      expect.soft(readdirSync(path), `after ${syncs} syncs`).toEqual(files);
      await other.close();
    }
  });

  it.skipIf(!isMounted)('is created inside a mount point (needs mount)', async () => {
    const volume = await openVolume({ path: await made(small), owner: OWNER });
    expect(volume.stores()).toEqual(['log']);
    await volume.close();
    for (const name of ['data.mdb', 'lock.mdb']) rmSync(join(small, name));
    expect(readdirSync(small)).toEqual([]);
  });

  it.skipIf(!isMounted)('is created atomically however little space is free (needs mount)', async () => {
    const [path, filler] = [join(small, 'volume'), join(small, 'filler')];
    const codes = new Set<unknown>();
    for (let room = 1; room <= 24; room++) {
      writeFileSync(filler, Buffer.alloc(2 * 1024 * 1024 - room * 4_096));
      const outcome = await openVolume({ path, owner: OWNER, create: true }).catch((error: unknown) => error);
      codes.add((outcome as { code?: unknown }).code);
      if ('close' in (outcome as object)) await (outcome as Volume).close();
      else expect(readdirSync(small)).toEqual(['filler']);
      rmSync(path, { recursive: true, force: true });
    }
    rmSync(filler);
    expect([...codes]).toEqual(['TROUPE_STORAGE_FULL', undefined]);
  });

  it.skipIf(!isMounted)('loses nothing on a full disk, and recovers when space is freed (needs mount)', async () => {
    const path = await made(join(small, 'volume'));
    const filler = join(small, 'filler');
    writeFileSync(filler, Buffer.alloc(1024 * 1024));
    const volume = await openVolume({ path, owner: OWNER });
    const store = volume.open('log');
    volume.open('dropped', { create: true }).write({ append: { from: 1, entries: [entry(1)] } });
    const sync = async () => {
      store.write({ append: { from: store.lastIndex + 1, entries: [entry(store.lastIndex + 1)] } });
      await volume.sync();
    };
    const fill = async () => {
      for (;;) await sync();
    };
    const full = { code: 'TROUPE_STORAGE_FULL', message: expect.stringContaining('Free some space') };
    await expect(fill()).rejects.toMatchObject(full);
    volume.drop('dropped');
    await expect(sync()).rejects.toMatchObject(full);
    await expect(volume.backup(join(small, 'backup'))).rejects.toMatchObject(full);
    await expect(openVolume({ path: join(small, 'other'), owner: OWNER, create: true })).rejects.toMatchObject(full);
    expect(readdirSync(small).sort()).toEqual(['filler', 'volume']);
    rmSync(filler);
    await sync();
    const { lastIndex } = store;
    await volume.close();
    await expectEntries(path, lastIndex);
  });

  it.skipIf(!isMounted)('does not crash the process when large entries do not fit (needs mount)', async () => {
    const resize = (size: string) => execFileSync('mount', ['-o', `remount,size=${size}`, small]);
    resize('4m');
    const volume = await openVolume({ path: await made(join(small, 'large')), owner: OWNER });
    const store = volume.open('log');
    const append = (count: number) =>
      store.write({ append: { from: store.lastIndex + 1, entries: Array(count).fill(Buffer.alloc(1_000_000)) } });
    append(1);
    await volume.sync();
    expect(() => writeFileSync(join(small, 'filler'), Buffer.alloc(4_000_000))).toThrow('ENOSPC');
    append(10);
    // Up to version 3.5.6, lmdb-js overflowed the buffer for this error message.
    for (let round = 0; round < 50; round++)
      await expect(volume.sync()).rejects.toMatchObject({ code: 'TROUPE_STORAGE_FULL' });
    resize('64m');
    await volume.sync();
    await volume.close();
  });
});

const entry = (index: number) => Buffer.alloc(10_000, `entry ${index};`);

async function made(path: string): Promise<string> {
  const volume = await openVolume({ path, owner: OWNER, create: true });
  volume.open('log', { create: true });
  await volume.sync();
  await volume.close();
  return path;
}

function faulty(path: string, fault: Fault) {
  const program = join(import.meta.dirname, 'limited.fixture.ts');
  const said = execFileSync(process.execPath, [program, path, OWNER, fault], { stdio: ['ignore', 'pipe', 'ignore'] });
  return JSON.parse(String(said)) as {
    codes: string[];
    refusedAt: number;
    journals: number;
    lastIndex: number;
  };
}

async function expectEntries(path: string, lastIndex: number): Promise<void> {
  const volume = await openVolume({ path, owner: OWNER });
  expect(volume.stores()).toEqual(['log']);
  const store = volume.open('log');
  expect(lastIndex).toBeGreaterThan(2);
  expect(store.lastIndex).toBe(lastIndex);
  const { firstIndex } = store;
  const found = store.entries(firstIndex, lastIndex + 1);
  expect(found.every((each, at) => entry(firstIndex + at).equals(each))).toBe(true);
  await volume.close();
}

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { basename, join } from 'node:path';
import { suiteDirectory } from '@troupe/test/directories';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { LmdbVolume } from './lmdb-volume.ts';
import { openVolume } from './open-volume.ts';

const OWNER = 'cluster/n1';
const PAGE_BYTES = 4_096;
/** The last page number and the transaction id, two words in each meta page. */
const META_TAILS = [144, PAGE_BYTES + 144];
const META_TAIL_BYTES = 16;
const root = suiteDirectory();

describe('a power loss', () => {
  afterEach(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });

  it('does not leave a sparse lock file, which would crash the process on a full disk', async () => {
    const synced = new Set<number>();
    const named: [string, boolean][] = [];
    const { fsyncSync, linkSync } = fs;
    vi.spyOn(fs, 'fsyncSync').mockImplementation((file) => {
      synced.add(fs.fstatSync(file).ino);
      fsyncSync(file);
    });
    vi.spyOn(fs, 'linkSync').mockImplementation((from, to) => {
      named.push([basename(String(to)), synced.has(fs.statSync(from).ino)]);
      linkSync(from, to);
    });
    syncBuiltinESMExports();
    const volume = await openVolume({ path: join(root, 'locks'), owner: OWNER, create: true });
    await volume.close();
    expect(named).toContainEqual(['lock.mdb', true]);
    expect(named).not.toContainEqual(['lock.mdb', false]);
  });

  it('loses no synced data after a commit that reported failure but reached the disk', async () => {
    const path = join(root, 'failed');
    const volume = (await openVolume({ path, owner: OWNER, create: true })) as LmdbVolume;
    const store = volume.open('log', { create: true });
    const committed = async () => {
      for (let entry = 0; entry < 5; entry++)
        store.write({ append: { from: store.lastIndex + 1, entries: [Buffer.alloc(700, 'x')] } });
      await volume.checkpoint();
      return contentOf(path);
    };
    for (let round = 0; round < 5; round++) await committed();
    const before = await committed();
    const synced = store.lastIndex;
    const disk = await committed();
    await volume.close();
    // Mimic what LMDB does when the last write of a commit fails.
    const cache = Buffer.from(disk);
    for (const at of META_TAILS) before.copy(cache, at, at, at + META_TAIL_BYTES);
    const reopened = made('reopened', cache);
    // From here on, the simulated disk sees only meta pages written and synced before LMDB commits.
    let metaPages = disk.subarray(0, 2 * PAGE_BYTES);
    const { fsyncSync } = fs;
    vi.spyOn(fs, 'fsyncSync').mockImplementation((file) => {
      fsyncSync(file);
      if (fs.fstatSync(file).ino === fs.statSync(join(reopened, 'data.mdb')).ino)
        metaPages = contentOf(reopened).subarray(0, 2 * PAGE_BYTES);
    });
    syncBuiltinESMExports();
    const again = await openVolume({ path: reopened, owner: OWNER });
    const left = contentOf(reopened);
    left.set(metaPages);
    await again.close();
    const found = await openVolume({ path: made('left', left), owner: OWNER });
    expect(found.open('log').lastIndex).toBe(synced);
    await found.close();
  });

  it('loses nothing that was visible after opening, even if it was only in the page cache', async () => {
    const path = join(root, 'cached');
    const volume = (await openVolume({ path, owner: OWNER, create: true })) as LmdbVolume;
    const store = volume.open('log', { create: true });
    await volume.prepare();
    const write = fs.write as (...args: unknown[]) => void;
    vi.spyOn(fs, 'write').mockImplementation(((...args: unknown[]) => {
      const tell = args.pop() as (error: Error) => void;
      write(...args, () => tell(Object.assign(new Error('the disk refuses'), { code: 'EIO' })));
    }) as never);
    syncBuiltinESMExports();
    store.write({ append: { from: 1, entries: [Buffer.from('a')] } });
    await expect(volume.sync()).rejects.toMatchObject({ code: 'TROUPE_STORAGE_FAILED' });
    await volume.close();
    const again = await openVolume({ path, owner: OWNER });
    expect(again.open('log').lastIndex).toBe(1);
    // The entry must now be in LMDB, not only in the journal whose write failed.
    const found = await openVolume({ path: made('uncached', contentOf(path)), owner: OWNER });
    expect(found.open('log').lastIndex).toBe(1);
    await Promise.all([again.close(), found.close()]);
  });
});

const contentOf = (path: string): Buffer => fs.readFileSync(join(path, 'data.mdb'));

function made(name: string, content: Buffer): string {
  const path = join(root, name);
  fs.mkdirSync(path);
  fs.writeFileSync(join(path, 'data.mdb'), content);
  return path;
}

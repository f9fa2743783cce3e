/** The conformance suite for `Disk` implementations: files, directories and locks. */

import { deepStrictEqual, rejects, strictEqual } from 'node:assert';
import type { Disk } from '@troupe/actors/host';
import type { TroupeError } from '@troupe/protocol';
import { TABLE_CASES } from './table-cases.ts';
import { expectRejection, OWNER } from './volume-case.ts';

/** One test of the conformance suite for disks. */
export interface DiskCase {
  /** The behavior that the case tests. */
  readonly name: string;
  /** Runs the case in `root`, an empty directory, and rejects if the disk fails it. */
  run(disk: Disk, root: string): Promise<void>;
}

async function textOf(disk: Disk, path: string): Promise<string | undefined> {
  const bytes = await disk.readFile(path);
  return bytes && Buffer.from(bytes).toString();
}

function fails(operation: Promise<unknown>, path: string, cause: string): Promise<void> {
  return rejects(operation, (error: TroupeError) => {
    const found = [error.code, error.data['path'], (error.cause as NodeJS.ErrnoException).code];
    deepStrictEqual(found, ['TROUPE_STORAGE_FAILED', path, cause]);
    return true;
  });
}

const FILE_CASES: readonly DiskCase[] = [
  {
    name: 'resolves every spelling of a path to one absolute path',
    async run(disk, root) {
      strictEqual(disk.resolve(`${root}/a/../b/./c/`), disk.resolve(`${root}/b/c`));
      strictEqual(disk.resolve('./data'), disk.resolve(`${disk.resolve('.')}/data`));
      strictEqual(disk.resolve('data') === 'data', false);
    },
  },
  {
    name: 'writes, overwrites and reads files, and keeps its own copy of the bytes',
    async run(disk, root) {
      const path = `${root}/file`;
      await disk.writeFile(path, 'a longer text: ü');
      strictEqual(await textOf(disk, path), 'a longer text: ü');
      const bytes = Buffer.from('short');
      await disk.writeFile(path, bytes);
      bytes.fill(0);
      (await disk.readFile(path))?.fill(0);
      strictEqual(await textOf(disk, path), 'short');
      await disk.writeFile(path, '');
      strictEqual(await textOf(disk, path), '');
    },
  },
  {
    name: 'appends to an existing file, reads ranges, and creates a file exclusively',
    async run(disk, root) {
      const path = `${root}/file`;
      const failed = { code: 'TROUPE_STORAGE_FAILED' };
      await rejects(disk.appendFile(path, Buffer.from('x')), failed);
      await disk.writeFile(path, 'abc', { exclusive: true });
      await rejects(disk.writeFile(path, 'x', { exclusive: true }), failed);
      await disk.appendFile(path, Buffer.from('def'));
      const read = async (offset: number, length: number) => String(await disk.readFile(path, { offset, length }));
      deepStrictEqual([await read(2, 2), await read(4, 9), await read(9, 1)], ['cd', 'ef', '']);
      strictEqual(await disk.readFile(`${root}/none`, { offset: 0, length: 1 }), undefined);
    },
  },
  {
    name: 'treats a missing path, or one below a file, as absent',
    async run(disk, root) {
      await disk.writeFile(`${root}/file`, 'x');
      for (const path of [`${root}/none`, `${root}/none/deeper`, `${root}/file/below`]) {
        strictEqual(await disk.exists(path), false);
        strictEqual(await disk.readFile(path), undefined);
        deepStrictEqual([await disk.list(path), await disk.volumesIn(path)], [[], []]);
        await disk.remove(path);
      }
      deepStrictEqual([await disk.list(`${root}/file`), await disk.volumesIn(`${root}/file`)], [[], []]);
      strictEqual(await disk.exists(`${root}/file`), true);
    },
  },
  {
    name: 'creates and removes directories recursively, and lists sorted names',
    async run(disk, root) {
      for (const path of ['b/deep/er', 'a', 'b/deep']) await disk.makeDirectory(`${root}/${path}`);
      for (const path of ['B', '.hidden', 'b/deep/file']) await disk.writeFile(`${root}/${path}.txt`, 'x');
      await disk.syncDirectory(root);
      deepStrictEqual(await disk.list(root), ['.hidden.txt', 'B.txt', 'a', 'b']);
      deepStrictEqual(await disk.list(`${root}/b/deep`), ['er', 'file.txt']);
      await disk.remove(`${root}/b`);
      await disk.remove(`${root}/B.txt`);
      deepStrictEqual(await disk.list(root), ['.hidden.txt', 'a']);
    },
  },
  {
    name: 'renames files over files, and directories over empty directories',
    async run(disk, root) {
      for (const name of ['from', 'to']) await disk.makeDirectory(`${root}/${name}`);
      await disk.writeFile(`${root}/new`, 'new');
      await disk.writeFile(`${root}/from/file`, 'old');
      await disk.rename(`${root}/new`, `${root}/from/file`);
      await disk.rename(`${root}/from`, `${root}/to`);
      await disk.rename(`${root}/to`, `${root}/to`);
      deepStrictEqual(await disk.list(root), ['to']);
      strictEqual(await textOf(disk, `${root}/to/file`), 'new');
    },
  },
  {
    name: 'reports a failed operation with its path and cause',
    async run(disk, root) {
      const [file, full, empty, none] = [`${root}/file`, `${root}/full`, `${root}/empty`, `${root}/none`];
      await disk.writeFile(file, 'x');
      for (const path of [`${full}/child`, empty]) await disk.makeDirectory(path);
      await fails(disk.writeFile(`${none}/file`, 'x'), `${none}/file`, 'ENOENT');
      await fails(disk.writeFile(`${file}/file`, 'x'), `${file}/file`, 'ENOTDIR');
      await fails(disk.writeFile(full, 'x'), full, 'EISDIR');
      await fails(disk.readFile(full), full, 'EISDIR');
      await fails(disk.makeDirectory(file), file, 'EEXIST');
      await fails(disk.makeDirectory(`${file}/below`), `${file}/below`, 'ENOTDIR');
      await fails(disk.syncDirectory(none), none, 'ENOENT');
      await fails(disk.rename(none, file), none, 'ENOENT');
      await fails(disk.rename(file, `${none}/file`), file, 'ENOENT');
      await fails(disk.rename(file, empty), file, 'EISDIR');
      await fails(disk.rename(empty, file), empty, 'ENOTDIR');
      await fails(disk.rename(empty, full), empty, 'ENOTEMPTY');
      await fails(disk.rename(full, `${full}/child/in`), full, 'EINVAL');
      deepStrictEqual(await disk.list(root), ['empty', 'file', 'full']);
    },
  },
  {
    name: 'stores a volume as a directory that can hold files, and be renamed and removed',
    async run(disk, root) {
      const volume = await disk.openVolume({ path: `${root}/data/b`, owner: OWNER, create: true });
      volume.open('log', { create: true });
      await volume.sync();
      await disk.writeFile(`${root}/data/b/origin`, 'x');
      await volume.close();
      await (await disk.openTable({ path: `${root}/data/a`, owner: OWNER })).close();
      await disk.makeDirectory(`${root}/data/plain`);
      deepStrictEqual(await disk.list(`${root}/data`), ['a', 'b', 'plain']);
      deepStrictEqual(await disk.volumesIn(`${root}/data`), ['a', 'b']);
      await disk.rename(`${root}/data/b`, `${root}/moved`);
      const moved = await disk.openVolume({ path: `${root}/moved`, owner: OWNER });
      deepStrictEqual([moved.stores(), await textOf(disk, `${root}/moved/origin`)], [['log'], 'x']);
      await moved.close();
      await disk.remove(`${root}/moved`);
      await expectRejection(() => disk.openVolume({ path: `${root}/moved`, owner: OWNER }), 'TROUPE_STORAGE_MISSING');
    },
  },
  {
    name: 'creates a volume in an empty directory, but not over other data',
    async run(disk, root) {
      const create = (name: string) => disk.openVolume({ path: `${root}/${name}`, owner: OWNER, create: true });
      for (const name of ['empty', 'used']) await disk.makeDirectory(`${root}/${name}`);
      await disk.writeFile(`${root}/used/file`, 'x');
      await (await create('empty')).close();
      for (const name of ['used', 'used/file']) await expectRejection(() => create(name), 'TROUPE_STORAGE_EXISTS');
      await expectRejection(() => disk.openTable({ path: `${root}/used`, owner: OWNER }), 'TROUPE_STORAGE_EXISTS');
      await expectRejection(() => disk.openVolume({ path: `${root}/used`, owner: OWNER }), 'TROUPE_STORAGE_MISSING');
    },
  },
  {
    name: 'fails the sync of a volume whose files were removed',
    async run(disk, root) {
      const volume = await disk.openVolume({ path: `${root}/volume`, owner: OWNER, create: true });
      await disk.remove(`${root}/volume`);
      volume.open('log', { create: true });
      await expectRejection(() => volume.sync(), 'TROUPE_STORAGE_FAILED');
      await volume.close();
    },
  },
  {
    name: 'grants a lock to one holder at a time, and waits briefly for its release',
    async run(disk, root) {
      const unlock = await disk.lock(`${root}/store`);
      await disk.makeDirectory(`${root}/store`);
      (await disk.lock(`${root}/other`))();
      await expectRejection(() => disk.lock(`${root}/./store`), 'TROUPE_STORAGE_LOCKED');
      const next = disk.lock(`${root}/store`);
      await disk.exists(root);
      unlock();
      (await next)();
    },
  },
];

/**
 * The conformance tests that every `Disk` must pass, including those of its tables. Its volumes must also pass
 * `VOLUME_CASES`.
 *
 * @example
 * for (const { name, run } of DISK_CASES) it(name, () => run(disk, emptyDirectory()));
 */
export const DISK_CASES: readonly DiskCase[] = [...FILE_CASES, ...TABLE_CASES];

import promises from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, it, vi } from 'vitest';
import { BackupFile, type BackupFormat, readBackupFile } from './backup-file.ts';

const BACKUP_FORMAT: BackupFormat = {
  name: 'test 1',
  missing: 'TROUPE_BACKUP_MISSING',
  malformed: 'TROUPE_BACKUP_MALFORMED',
  failed: 'TROUPE_BACKUP_FAILED',
};
const readBackup = (file: string) => readBackupFile(BACKUP_FORMAT, file);

it('syncs the directory of a backup, so that its name survives a power loss', async () => {
  const directory = testDirectory();
  const { open } = promises;
  const synced: unknown[] = [];
  const opening = vi.spyOn(promises, 'open').mockImplementation(async (path, ...rest) => {
    const file = await open(path, ...rest);
    vi.spyOn(file, 'sync').mockImplementation(async () => void synced.push(path));
    return file;
  });
  const writing = vi.spyOn(promises, 'writeFile');
  syncBuiltinESMExports();
  try {
    const path = join(directory, 'backup');
    {
      await using file = await BackupFile.create(BACKUP_FORMAT, path);
      await file.write({ cluster: 'c', index: 1, time: 0, data: new Uint8Array(3) });
    }
    expect(writing.mock.lastCall?.[2]).toMatchObject({ flush: true });
    expect(synced).toEqual([directory]);
    expect(await readBackup(path)).toMatchObject({ cluster: 'c', index: 1 });
  } finally {
    opening.mockRestore();
    writing.mockRestore();
    syncBuiltinESMExports();
  }
});

it('names a backup only once it is complete, so that a killed process does not block the next', async () => {
  const directory = testDirectory();
  const path = join(directory, 'backup');
  const content = { cluster: 'c', index: 1, time: 0, data: new Uint8Array(3) };
  // Simulates a process that was killed after it created the file.
  const left = await BackupFile.create(BACKUP_FORMAT, path);
  {
    await using file = await BackupFile.create(BACKUP_FORMAT, path);
    await file.write(content);
  }
  expect(await readBackup(path)).toMatchObject(content);
  // The backup that completed first is not replaced, and the other leaves no file behind.
  await expect(left.write({ ...content, index: 2 })).rejects.toMatchObject({ data: { reason: 'EEXIST' } });
  await left[Symbol.asyncDispose]();
  expect(await promises.readdir(directory)).toEqual(['backup']);
});

it('leaves a temporary name alone after another backup has reused it', async () => {
  const path = join(testDirectory(), 'backup');
  const content = { cluster: 'c', index: 1, time: 0, data: new Uint8Array(3) };
  const first = await BackupFile.create(BACKUP_FORMAT, path);
  await first[Symbol.asyncDispose]();
  await using second = await BackupFile.create(BACKUP_FORMAT, path);
  await expect(first.write({ ...content, index: 2 })).rejects.toMatchObject({ code: BACKUP_FORMAT.failed });
  await first[Symbol.asyncDispose]();
  await second.write(content);
  expect(await readBackup(path)).toMatchObject(content);
});

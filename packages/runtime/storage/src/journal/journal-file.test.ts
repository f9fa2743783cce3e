import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, test, vi } from 'vitest';
import { JOURNAL_FILE_BYTES, JournalFile, RECORDS_AT } from './journal-file.ts';
import { LIFE_BYTES } from './journal-record.ts';

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  const openSync = (path: string, flags: number): number => {
    if ((flags & fs.constants.O_NOATIME) !== 0) throw Object.assign(new Error('not permitted'), { code: 'EPERM' });
    return fs.openSync(path, flags);
  };
  return { ...fs, openSync };
});

test('creates and appends to a journal file on a mount that assigns it to another owner', async () => {
  const folder = testDirectory();
  const path = join(folder, 'journal');
  const file = await JournalFile.make(path, 1, Buffer.alloc(LIFE_BYTES));
  await file.append(Buffer.from('a record'), 1);
  file.close();
  const bytes = readFileSync(path);
  expect(bytes.length).toBe(JOURNAL_FILE_BYTES);
  expect(bytes.toString('latin1', RECORDS_AT, RECORDS_AT + 8)).toBe('a record');
});

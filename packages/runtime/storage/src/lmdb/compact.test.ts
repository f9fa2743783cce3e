import { testDirectory } from '@troupe/test/directories';
import { expect, it } from 'vitest';
import { compactVolume } from './compact.ts';
import { Environment } from './environment.ts';
import { assertNoOtherProcess } from './open-volume.ts';
import { openTable } from './table.ts';

it.skipIf(process.platform === 'win32')('rejects an opener that has the files from before a compaction', async () => {
  const path = testDirectory();
  await (await openTable({ path, owner: 'test' })).close();
  const opener = await Environment.open(path);
  assertNoOtherProcess(opener, path);
  await compactVolume(path);
  expect(() => assertNoOtherProcess(opener, path)).toThrow(/were replaced/);
  await opener.close();
});

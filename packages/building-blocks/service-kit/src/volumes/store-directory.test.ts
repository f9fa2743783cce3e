import { localDisk } from '@troupe/storage';
import { testDirectory } from '@troupe/test/directories';
import { expect, it, vi } from 'vitest';
import { checkRestore } from './store-directory.ts';

it('syncs the claim of a restore that an earlier start failed to sync', async () => {
  const path = testDirectory();
  const syncDirectory = vi.fn().mockRejectedValueOnce(new Error('EIO'));
  const claim = () => checkRestore({ ...localDisk, syncDirectory }, path, { file: 'backup', id: '1' }, false);
  await expect(claim()).rejects.toThrow('EIO');
  await claim();
  expect(syncDirectory.mock.calls).toEqual([[path], [path]]);
});

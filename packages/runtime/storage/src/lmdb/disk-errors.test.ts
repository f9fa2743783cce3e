import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { testDirectory } from '@troupe/test/directories';
import { expect, it, onTestFinished, vi } from 'vitest';
import { wasOutOfSpace } from './disk-errors.ts';
import { openVolume } from './open-volume.ts';

it('distinguishes a failed disk from a full one even if removing files fails', async () => {
  const path = testDirectory();
  await (await openVolume({ path, owner: 'o', create: true })).close();
  const rm = vi.spyOn(fs.promises, 'rm').mockRejectedValue(new Error('EROFS: read-only file system'));
  syncBuiltinESMExports();
  onTestFinished(() => {
    rm.mockRestore();
    syncBuiltinESMExports();
  });
  expect(await wasOutOfSpace({ code: 5 }, path, 0)).toBe(false);
  expect(rm).toHaveBeenCalled();
});

it('treats an exhausted quota as a full disk, although Node.js has no code for it', async () => {
  expect(await wasOutOfSpace({ code: 'Unknown system error -122', errno: -122 }, tmpdir(), 0)).toBe(true);
});

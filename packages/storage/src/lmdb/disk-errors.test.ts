import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { hadNoRoom } from './disk-errors.ts';
import { openVolume } from './open-volume.ts';

it('tells a broken disk from a full one also where that removes nothing any more', async () => {
  const path = fs.mkdtempSync(join(tmpdir(), 'troupe-errors-'));
  await (await openVolume({ path, owner: 'o', create: true })).close();
  const rm = vi.spyOn(fs.promises, 'rm').mockRejectedValue(new Error('EROFS: read-only file system'));
  syncBuiltinESMExports();
  onTestFinished(() => {
    rm.mockRestore();
    syncBuiltinESMExports();
    fs.rmSync(path, { recursive: true });
  });
  expect(await hadNoRoom({ code: 5 }, path, 0)).toBe(false);
  expect(rm).toHaveBeenCalled();
});

it('takes a quota that is used up for a full disk, though Node has no name for that', async () => {
  expect(await hadNoRoom({ code: 'Unknown system error -122', errno: -122 }, tmpdir(), 0)).toBe(true);
});

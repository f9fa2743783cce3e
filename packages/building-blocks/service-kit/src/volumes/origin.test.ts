import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { constants } from 'node:os';
import { getSystemErrorName } from 'node:util';
import { nodeId } from '@troupe/protocol';
import { testDirectory } from '@troupe/test/directories';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { StoreLocation } from './location.ts';
import { writeOrigin } from './origin.ts';

describe('the origin of a store', () => {
  let place: StoreLocation;
  beforeEach(() => {
    place = { path: testDirectory(), cluster: 'c', self: nodeId('a') };
  });
  afterEach(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });

  it.each([
    ['ENOSPC', 'TROUPE_STORAGE_FULL'],
    ['EDQUOT', 'TROUPE_STORAGE_FULL'],
    ['EFBIG', 'TROUPE_STORAGE_FULL'],
    ['EIO', 'TROUPE_STORAGE_FAILED'],
  ] as const)('is refused, where its disk says %s, with %s', async (name, code) => {
    const errno = -constants.errno[name];
    vi.spyOn(fs.promises, 'writeFile').mockRejectedValue({ errno, code: getSystemErrorName(errno) });
    syncBuiltinESMExports();
    await expect(writeOrigin(place, 'id')).rejects.toMatchObject({ code });
  });

  it('is complete only once its directory entry is durable', async () => {
    const directory = await fs.promises.open(place.path);
    const sync = vi.spyOn(directory, 'sync');
    const open = vi.spyOn(fs.promises, 'open').mockResolvedValue(directory);
    syncBuiltinESMExports();
    await writeOrigin(place, 'id');
    expect(open).toHaveBeenCalledWith(place.path, 'r');
    expect(sync).toHaveBeenCalled();
  });
});

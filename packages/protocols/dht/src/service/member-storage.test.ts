import { join } from 'node:path';
import { openVolume } from '@troupe/storage';
import { testDirectory } from '@troupe/test/directories';
import { expect, it } from 'vitest';
import { createRing } from '../index.ts';
import { memberStorage } from './member-storage.ts';

it('rejects the volume of another member, and names its owner', async () => {
  const directory = testDirectory();
  const path = join(directory, 'a');
  await (await openVolume({ path, owner: 'dht/1/b', create: true })).close();
  await expect(
    memberStorage({ path, owner: 'dht/1/a' }, createRing({ store: 'dht' }, ['a']).layout).load(),
  ).rejects.toMatchObject({
    code: 'TROUPE_STORAGE_OWNER',
    data: { path, expected: 'dht/1/a', owner: 'dht/1/b' },
  });
});

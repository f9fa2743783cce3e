import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openVolume } from '@troupe/storage';
import { expect, it } from 'vitest';
import { memberStorage } from './member-storage.ts';

it('rejects the volume of another member, and names its owner', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'troupe-dht-'));
  const path = join(directory.path, 'a');
  await (await openVolume({ path, owner: 'dht/1/b', create: true })).close();
  await expect(memberStorage({ path, owner: 'dht/1/a' }).load()).rejects.toMatchObject({
    code: 'TROUPE_STORAGE_OWNER',
    data: { path, expected: 'dht/1/a', owner: 'dht/1/b' },
  });
});

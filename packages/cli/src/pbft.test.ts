import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readKeys } from '@troupe/pbft/service';
import { testDirectory } from '@troupe/test/directories';
import { describe, expect, it } from 'vitest';
import { UsageError } from './command.ts';
import { pbft } from './pbft.ts';
import { troupe } from './troupe.fixture.ts';

describe('troupe pbft', () => {
  it('writes a key set once, and bootstraps stores', async () => {
    const folder = testDirectory();
    const keygen = ['pbft', 'keygen', join(folder, 'keys'), '--nodes', 'a,b, c', '--nodes', 'd', '--json'];
    expect(JSON.parse((await troupe(keygen)).stdout).files).toHaveLength(6);
    expect((await readKeys(join(folder, 'keys'))).replicas.map(({ name }) => name)).toEqual(['a', 'b', 'c', 'd']);
    const again = await troupe(keygen);
    expect([again.code, JSON.parse(again.stdout).error.code]).toEqual([1, 'TROUPE_PBFT_KEYS_NOT_WRITTEN']);
    await troupe(['pbft', 'bootstrap', join(folder, 'data'), '--cluster', 'Store', '--nodes', 'a,b,c,d']);
    expect(await readdir(join(folder, 'data'))).toEqual(['a', 'b', 'c', 'd']);
  });

  it.each([
    'keygen',
    'rotate keys --nodes a,b,c,d',
    'keygen keys',
    'keygen keys --nodes a,b,c',
    'keygen keys --nodes a,b,c,../d',
    'keygen keys --nodes a,b,c,d --cluster x',
    'bootstrap data --nodes a,b,c,d',
  ])('rejects the arguments: %s', async (args) => {
    await expect(pbft.run(args.split(' '))).rejects.toBeInstanceOf(UsageError);
  });
});

import promises from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { basename, join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { expect, it, vi } from 'vitest';
import { corrupt, diskFull } from '../volume-errors.ts';
import { openVolume } from './open-volume.ts';
import { place } from './place.ts';

it('removes only the staging directories that a killed process left for the same path', async () => {
  const root = testDirectory();
  const began = async (at: string): Promise<string> => {
    let part = '';
    await place(join(root, at), async (directory) => {
      part = directory;
      await promises.cp(directory, `${directory}.kept`, { recursive: true });
      throw new Error('killed');
    }).catch(() => {});
    await promises.rename(`${part}.kept`, part);
    return part;
  };
  const [killed, underWay, other] = [await began('n1'), await began('n1'), await began('n2')];
  for (const left of [killed, other]) await promises.utimes(left, 0, 0);
  const volume = await openVolume({ path: join(root, 'n1'), owner: 'cluster/n1', create: true });
  await volume.close();
  expect((await promises.readdir(root)).sort()).toEqual([basename(underWay), basename(other), 'n1'].sort());
});

it('keeps its own staging directory if the clock of the disk is behind', async () => {
  const root = testDirectory();
  const now = Date.now();
  const clock = vi.spyOn(Date, 'now').mockReturnValue(now + 3_600_000);
  try {
    const volume = await openVolume({ path: join(root, 'n1'), owner: 'cluster/n1', create: true });
    await volume.close();
  } finally {
    clock.mockRestore();
  }
});

it.each([
  ['as the target if the disk is full', diskFull, '/n1'],
  ['as the source if the copied data is damaged', (path: string) => corrupt(path, 'a hole'), '/backup'],
])('reports the path of an error %s', async (_, errorAt, named) => {
  const root = testDirectory();
  const fill = async (directory: string) => {
    throw errorAt(directory);
  };
  await expect(place(`${root}/n1`, fill, `${root}/backup`)).rejects.toMatchObject({
    message: expect.stringContaining(`at ${root}${named}`),
    data: { path: `${root}${named}` },
  });
});

it('syncs every directory created for a new volume', async () => {
  const root = testDirectory();
  const { open } = promises;
  const synced = new Set<unknown>();
  const opening = vi.spyOn(promises, 'open').mockImplementation(async (path, ...rest) => {
    const file = await open(path, ...rest);
    vi.spyOn(file, 'sync').mockImplementation(async () => {
      synced.add(path);
      await file.datasync();
    });
    return file;
  });
  syncBuiltinESMExports();
  try {
    const volume = await openVolume({ path: join(root, 'a/b/n1'), owner: 'cluster/n1', create: true });
    await volume.close();
    for (const above of ['a/b', 'a', '.']) expect(synced).toContain(join(root, above));
  } finally {
    opening.mockRestore();
    syncBuiltinESMExports();
  }
});

import { expect, it } from 'vitest';
import type { Request } from '../data/record.ts';
import { RequestArchive } from './request-archive.ts';

/** Archives 4,096 ids, 64 at a time, and returns those whose replies are kept. */
async function kept(sizeOf: (id: number) => number): Promise<number[]> {
  const archive = new RequestArchive(undefined);
  const ids = Array.from({ length: 4_096 }, (_, id) => id);
  const rows = ids.map((id): Request => [`${id}`, new Uint8Array(sizeOf(id)), 'add', 0]);
  while (rows.length > 0) await archive.add(rows.splice(0, 64));
  return ids.filter((id) => id % 128 === 0 && archive.find('add', `${id}`)?.[1].length === sizeOf(id));
}

it('keeps a large reply that no 1,024 consecutive ids push out', async () => {
  expect(await kept((id) => (id % 1_024 === 0 ? 200_000 : 50))).toHaveLength(32);
});

it('keeps only the latest 256 KiB of replies that are all large', async () => {
  expect(await kept(() => 2_048)).toEqual([3_968]);
});

it('does not drop ids early for the sake of replies', async () => {
  const archive = new RequestArchive(undefined);
  const reply = new Uint8Array(2 ** 18);
  for (let id = 0; id < 160; id++) {
    await archive.add([[`${id}`, reply, 'add', 0]]);
    // This keeps the pages apart, so that few ids fill 40 MiB.
    archive.onErased();
  }
  expect([archive.trim(1), archive.find('add', '0')?.[0]]).toEqual([false, '0']);
});

it('decodes a page once for a burst of retries', async () => {
  const archive = new RequestArchive(undefined);
  await archive.add([['a', new Uint8Array(1), 'add', 0]]);
  const row = archive.find('add', 'a');
  expect(row?.[0]).toBe('a');
  expect(archive.find('add', 'a')).toBe(row);
});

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

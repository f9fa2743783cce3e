import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { localDisk } from '@troupe/storage';
import { testDirectory } from '@troupe/test/directories';
import { expect, it } from 'vitest';
import { type CounterSource, RestoredCounters } from './restored-counters.ts';

const DAY = 86_400_000;
const createdAt = Date.UTC(2030, 0);

async function restoredAt(now: number, source: CounterSource, warnings: string[] = []): Promise<RestoredCounters> {
  const counters = new RestoredCounters(source);
  await counters.chooseTime({ disk: localDisk, wall: () => now, log: { warn: (_, text) => warnings.push(text) } });
  return counters;
}

it.each([7, 3e15])('leaves a million values a second between two restores of the counter %i', async (counter) => {
  const first = await restoredAt(createdAt + DAY, { createdAt });
  const second = await restoredAt(createdAt + DAY + 1_000, { createdAt });
  expect(first.raise(counter)).toBeGreaterThan(counter + 1e12);
  expect([second.raise(counter) - first.raise(counter), second.margin - first.margin]).toEqual([1e6, 1e6]);
});

it('skips ahead and warns if the clock was set back', async () => {
  const source = { createdAt, directory: testDirectory() };
  const warnings: string[] = [];
  let last = (await restoredAt(createdAt + 400 * DAY, source, warnings)).raise(7);
  for (const now of [createdAt + DAY, 0, 0]) {
    const next = (await restoredAt(now, source, warnings)).raise(7);
    expect(next).toBe(last + 1e12);
    last = next;
  }
  expect(warnings).toHaveLength(3);
});

it('restores from a directory that it cannot write', async () => {
  const directory = join(testDirectory(), 'file');
  writeFileSync(directory, '');
  expect((await restoredAt(createdAt, { createdAt, directory })).raise(7)).toBe(createdAt * 1_000);
});

it('rejects an overflow', async () => {
  await expect(restoredAt(Date.UTC(2300, 0), {})).rejects.toMatchObject({ code: 'TROUPE_RESTORE_MISMATCH' });
  expect(() => new RestoredCounters({}, createdAt).raise(2 ** 53 - 9)).toThrow('not a safe integer');
});

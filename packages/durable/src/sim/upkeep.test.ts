import { RULES } from '@troupe/entity/internal';
import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it, onTestFinished } from 'vitest';
import { upkeep } from './upkeep.ts';

const SEEDS_MAX = 100;

it.each<[string, Partial<typeof RULES>, string]>([
  ['a migrated state that is not saved', { savesMigration: () => false }, 'had the tokens'],
  ['an item that is skipped', { resumesMigrationAt: (key) => `${key}\0\0` }, 'has had the versions'],
])('the upkeep simulation finds %s', { timeout: 120_000 }, async (_, bug, message) => {
  const original = { ...RULES };
  onTestFinished(() => void Object.assign(RULES, original));
  Object.assign(RULES, bug);
  let seed = 0;
  while (!(await runProcesses(upkeep, new RandomChooser(seed))).violation?.message.includes(message))
    expect(++seed).toBeLessThan(SEEDS_MAX);
  Object.assign(RULES, original);
  expect((await runProcesses(upkeep, new RandomChooser(seed))).violation).toBeUndefined();
});

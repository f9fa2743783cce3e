import { RULES } from '@troupe/entity/internal';
import { RandomChooser, runProcesses } from '@troupe/sim';
import { expect, it, onTestFinished } from 'vitest';
import { upkeep } from './upkeep.ts';

const SEEDS_MAX = 100;

it.each<[string, Partial<typeof RULES>, string]>([
  ['a migrated state that is not saved', { savesMigration: () => false }, 'had the tokens'],
  ['an item that is skipped', { resumesMigrationAt: (key) => `${key}\0\0` }, 'has had the versions'],
])('the upkeep simulation finds %s', { timeout: 120_000 }, async (_, bug, message) => {
  // The injected bugs of other test files turn rules into getters.
  const original = Object.getOwnPropertyDescriptors(RULES);
  const restore = () => void Object.defineProperties(RULES, original);
  onTestFinished(restore);
  Object.defineProperties(RULES, Object.getOwnPropertyDescriptors(bug));
  let seed = 0;
  while (!(await runProcesses(upkeep, new RandomChooser(seed))).violation?.message.includes(message))
    expect(++seed).toBeLessThan(SEEDS_MAX);
  restore();
  expect((await runProcesses(upkeep, new RandomChooser(seed))).violation).toBeUndefined();
});

import { expect, it } from 'vitest';
import { choiceAmong } from './placement.ts';

/** Returns the version that gets a shard without an owner, given versions in the order of their starts. */
function newestOf(...versions: string[]): string | undefined {
  const hosts = versions.map((version, startedAt) => ({
    process: version,
    version,
    isLeaving: false,
    catalogue: { id: version, startedAt, definitions: [] },
  }));
  return choiceAmong(hosts)(0, undefined);
}

it.each([
  ['1.2.3-rc10', '1.2.3-rc9'],
  ['v1.10.0', 'v1.9.0+build.5'],
  ['2027-01-02', '2027-01-01'],
])('orders %s after %s, although it started first', (newer, older) => expect(newestOf(newer, older)).toBe(newer));

it.each([
  ['9fceb02', '1a2b3c4'],
  ['9876543', '1234567'],
])('orders the hashes %s and %s by their starts', (first, last) => expect(newestOf(first, last)).toBe(last));

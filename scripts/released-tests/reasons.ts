import type { Reasons } from './compare.ts';

/** The tests of the previous release that fail on this checkout. Each reason says why no correct program breaks. */
export const REASONS: Reasons = {
  'test/snapshot/going-on.long.test.ts': Object.fromEntries(
    ['for a definition with different handlers', 'for a handler that has become a stream'].map((what) => [
      `restoring fails cleanly and says why > ${what}`,
      'It expects a restore to fail. Handlers are now matched by name, and no message needs the changed one.',
    ]),
  ),
};

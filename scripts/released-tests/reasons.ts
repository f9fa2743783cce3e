import type { Reasons } from './compare.ts';

/** The tests of the previous release that fail on this checkout. Each reason says why no correct program breaks. */
export const REASONS: Reasons = {
  'test/actors/mistakes.test.ts': {
    'a definition > with a misspelled option names it and lists the valid ones: { init: [Function init], …(2) }':
      'It expects the exact list of valid options in an error message. A definition has three more.',
  },
  'test/snapshot/going-on.long.test.ts': Object.fromEntries(
    ['for a definition with different handlers', 'for a handler that has become a stream'].map((what) => [
      `restoring fails cleanly and says why > ${what}`,
      'It expects a restore to fail. Handlers are now matched by name, and no message needs the changed one.',
    ]),
  ),
};

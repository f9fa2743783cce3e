import type { Reasons } from './compare.ts';

const MOVED = 'It matches the paths of source files in a checkout, where the packages are now in groups.';
/** The seed that found each injected bug of PBFT, by its number. */
const PBFT_SEEDS = { 1: 57, 3: 8, 4: 5, 7: 14, 10: 8, 11: 5, 16: 28, 17: 27, 18: 1, 19: 27, 20: 33 };

/** The tests of the previous release that fail on this checkout. Each reason says why no correct program breaks. */
export const REASONS: Reasons = {
  'packages/pbft/src/sim/pbft.long.test.ts': {
    'PBFT, explored with four replicas, one request and an equivocating primary > agrees in every state':
      'It pins the number of states, which has changed with the fields of a replica. The property still holds in all of them.',
  },
  'packages/pbft/src/sim/pbft.test.ts': Object.fromEntries(
    Object.entries(PBFT_SEEDS).map(([bug, seed]) => [
      `the PBFT simulation > finds pbft-${bug} with seed ${seed}, which passes without the bug`,
      'A seed now also chooses the checkpoint interval, so it gives another run. The simulation still finds the injected bug.',
    ]),
  ),
  'test/commit/service.test.ts': { 'does not load the engine of the simulator': MOVED },
  'test/services/imports.test.ts': {
    'importing a service does not load the engine of the simulator': MOVED,
    'importing a protocol package loads only its core': MOVED,
  },
  'test/web/http.test.ts': { 'has a client of under 15 kB gzipped, without server code': MOVED },
  'test/snapshot/going-on.long.test.ts': Object.fromEntries(
    ['for a definition with different handlers', 'for a handler that has become a stream'].map((what) => [
      `restoring fails cleanly and says why > ${what}`,
      'It expects a restore to fail. Handlers are now matched by name, and no message needs the changed one.',
    ]),
  ),
};

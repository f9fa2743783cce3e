import type { Reasons } from './compare.ts';

const LEAKS_LOCK =
  "The example is incorrect: a client's timeout leaves its lock taken. Simulated calls now time out, and find that.";

/** The tests of the previous release that fail on this checkout. Each reason says why no correct program breaks. */
export const REASONS: Reasons = {
  'examples/protocols/simulations.test.ts': {
    'ricart-agrawala > passes its workload': LEAKS_LOCK,
    'ricart-agrawala > fails it with the planted mistake': LEAKS_LOCK,
  },
  'test/actors/defaults.test.ts': {
    'applies defaults undefined on every thread, and warns once without them':
      "It matches the text of a warning, which now advises defaults: 'recommended'.",
  },
  'test/snapshot/cluster.test.ts': {
    'in simulated processes > sends a state with a version to no process of release 0.5':
      'It imitates a running process of 0.5, which can no longer join a cluster.',
  },
};

import type { Reasons } from './compare.ts';

const OLD_PROCESS = 'It imitates a running process of 0.2 or 0.3, which can no longer join a cluster.';

/** The tests of the previous release that fail on this checkout. Each reason says why no correct program breaks. */
export const REASONS: Reasons = {
  'test/queue/upgrade.test.ts': {
    'enqueues, but rejects the new calls while the cluster has a process of 0.2': OLD_PROCESS,
  },
  'test/workflow/cluster.test.ts': { 'holds back new features while the cluster has a process of 0.2': OLD_PROCESS },
  'test/workflow/upgrade.test.ts': {
    'begins runs that release 0.3 can replay while the cluster has a process of it': OLD_PROCESS,
  },
};

import { cost, type Workload } from './workload.ts';

export const CLUSTER_SIZES = [10, 100, 1_000] as const;
export const MESSAGE_DELAY_MAX = 5;

/** All times are simulated, so the figures do not depend on the machine. */
export const MEMBERSHIP: readonly Workload[] = CLUSTER_SIZES.map((size) => ({
  name: `members-${size}`,
  about: `${size} simulated members with default settings and message delays of 1 to ${MESSAGE_DELAY_MAX} ms. Counts the messages of a stable cluster. Then one member crashes, and the first and the last of the others declare it failed. Each sample uses another seed.`,
  results: [
    cost(`messages-${size}`, 'messages/member/s'),
    cost(`detection-first-${size}`, 'simulated ms'),
    cost(`detection-all-${size}`, 'simulated ms'),
  ],
  count: 1,
  fixed: true,
}));

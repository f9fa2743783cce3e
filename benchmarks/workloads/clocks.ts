import { rate, type Workload } from './workload.ts';

/** The number of nodes in a vector or matrix clock. */
export const CLOCK_NODES = 8;

const clock = (name: string, about: string): Workload => ({
  name,
  about,
  results: [rate(name, 'stamps/s')],
  count: 2_000_000,
});

const ids = (name: string, about: string): Workload => ({
  name,
  about,
  results: [rate(name, 'ids/s')],
  count: 1_000_000,
});

/**
 * Single-threaded. Each round stamps a send at one node and merges the stamp at the next, which counts as two stamps.
 */
export const CLOCKS: readonly Workload[] = [
  clock('lamport', 'Stamps a send with a Lamport clock and merges the stamp at another node.'),
  clock('hybrid', 'Stamps and merges with a hybrid logical clock, which reads the physical clock.'),
  clock('bounded', 'Stamps and merges with a clock that returns uncertainty intervals.'),
  clock('physical', 'Stamps with the physical clock only. Nothing is merged.'),
  clock('vector', `Stamps and merges with a vector clock of ${CLOCK_NODES} nodes.`),
  clock('matrix', `Stamps and merges with a matrix clock of ${CLOCK_NODES} nodes.`),
  clock(
    'dotted',
    `A client reads and updates a key at one of ${CLOCK_NODES} servers, and the next server merges the new version.`,
  ),
  ids('snowflake', 'Generates 63-bit Snowflake ids with a 22-bit sequence number.'),
  ids('uuid-v7', 'Generates version 7 UUIDs as strings.'),
];

import type { Bench } from '../harness/outcome.ts';
import type { Prepare, Subject } from '../subjects/subject.ts';
import { rate, type Workload } from './workload.ts';

/** Actor counts for the ring, fork-join and big workloads, as in the Savina benchmark suite. */
export const RING_ACTORS = 100;
export const FORK_JOIN_ACTORS = 60;
export const BIG_ACTORS = 120;

const limit = 'limit:array-queue';

/** One thread, one node. */
export const LOCAL: readonly Workload[] = [
  {
    name: 'ping-pong',
    about: 'Two actors send one message back and forth. Both directions count.',
    results: [rate('ping-pong', 'messages/s')],
    count: 2_000_000,
    limit,
  },
  {
    name: 'counting',
    about: 'A producer sends messages to one counter in batches, then asks for the count.',
    results: [rate('counting', 'messages/s')],
    count: 1_000_000,
    limit,
  },
  {
    name: 'thread-ring',
    about: `A token travels around a ring of ${RING_ACTORS} actors.`,
    results: [rate('thread-ring', 'hops/s')],
    count: 1_000_000,
    limit,
  },
  {
    name: 'fork-join',
    about: `A producer sends messages round-robin to ${FORK_JOIN_ACTORS} counters in batches, then collects their counts.`,
    results: [rate('fork-join', 'messages/s')],
    count: 1_200_000,
    limit,
  },
  {
    name: 'big',
    about: `${BIG_ACTORS} actors ping random actors, each with one ping in flight. Both pings and pongs count.`,
    results: [rate('big', 'messages/s')],
    count: 1_200_000,
    limit,
  },
  {
    name: 'ask',
    about: 'Sends one request at a time and awaits its reply.',
    results: [rate('ask', 'asks/s')],
    count: 500_000,
    limit,
  },
];

type Named = 'pingPong' | 'threadRing' | 'big' | 'ask' | 'create' | 'idle';

/** Builds the suites of a single-threaded actor subject. `counting` takes the number of counters. */
export function localSuites(
  has: Readonly<Record<Named, Prepare>> & { readonly counting: (counters: number) => Bench | Promise<Bench> },
): Pick<Subject['suites'], 'local' | 'spawn'> {
  const { pingPong, counting, threadRing, big, ask, create, idle } = has;
  return {
    local: {
      'ping-pong': pingPong,
      counting: () => counting(1),
      'thread-ring': threadRing,
      'fork-join': () => counting(FORK_JOIN_ACTORS),
      big,
      ask,
    },
    spawn: { create, 'idle-actor-bytes': idle },
  };
}

import { cost, rate, type Workload } from './workload.ts';

export const LOAD_NODES = 4;
export const LOAD_ACTORS = 10_000;
/** The number of messages that circulate among the actors indefinitely. */
export const LOAD_TOKENS = 4_000;
/** The number of actors that each actor can forward to. */
export const PEERS = 8;
/** The snapshot interval for which the cost is reported. */
export const EVERY_MILLISECONDS = 1_000;

const time = (name: string): readonly [ReturnType<typeof cost>, ReturnType<typeof cost>] => [
  cost(name, 'ms'),
  cost(`${name}-bytes`, 'bytes'),
];

/** The number of entries in the large actor's Map. */
export const LARGE_ENTRIES = 200_000;

/** The number of idle actors on one thread. */
export const MANY_ACTORS = 100_000;

/** The number of parsed `package.json` files in `real-json`, and of the actors or objects that hold them. */
export const SAVED_VALUES = 4_096;
export const SAVED_HOLDERS = 64;

export const ACTORS = [1_000, 4_000, 16_000] as const;
export const NODES = [1, 2, 4] as const;
export const IN_FLIGHT = [1_000, 10_000, 100_000] as const;

/** The number of actors in the workloads that vary something else. */
export const SIZE_ACTORS = 4_000;
export const SIZE_NODES = 2;

const size = (name: string, about: string): Workload => ({ name, about, results: time(name), count: 1, fixed: true });

/** The cost of a consistent snapshot, both to running actors and to the caller. */
export const SNAPSHOT: readonly Workload[] = [
  {
    name: 'under-load',
    about: `${LOAD_ACTORS} actors on ${LOAD_NODES} worker threads forward ${LOAD_TOKENS} messages. Reports the throughput with one snapshot per second (scaled from more frequent snapshots), its share of the throughput without snapshots, and the snapshot duration. Pauses are the longest gaps between ticks of a 1 ms actor timer, in elapsed and in thread CPU time, with and without snapshots.`,
    results: [
      rate('under-load', 'hops/s'),
      rate('under-load-share', '%'),
      cost('under-load-snapshot', 'ms'),
      ...['', '-cpu'].flatMap((of) => [
        cost(`under-load-pause${of}`, 'ms'),
        cost(`under-load-pause${of}-without`, 'ms'),
      ]),
    ],
    count: LOAD_TOKENS,
    fixed: true,
    isDraw: true,
  },
  {
    name: 'beside-large',
    about: `A snapshot of a thread on which one actor holds a Map of ${LARGE_ENTRIES} small objects. Reports the longest pause of another actor on that thread, with and without a snapshot, and how long a message to the large actor waited.`,
    results: ['', '-own', '-without'].map((of) => cost(`beside-large-pause${of}`, 'ms')),
    count: 1,
    fixed: true,
  },
  {
    name: 'beside-many',
    about: `A snapshot of a thread with ${MANY_ACTORS} idle actors. Reports the longest gap between ticks of a 1 ms actor timer, with and without a snapshot.`,
    results: ['', '-without'].map((of) => cost(`beside-many-pause${of}`, 'ms')),
    count: MANY_ACTORS,
    fixed: true,
  },
  {
    name: 'real-json',
    about: `${SAVED_HOLDERS} actors on one thread hold ${SAVED_VALUES} parsed package.json files. Reports the time to take a snapshot and encode it, the time to decode and restore it, and its size. The peers serialize the same values.`,
    results: [cost('real-json', 'ms'), cost('real-json-restore', 'ms'), cost('real-json-bytes', 'bytes')],
    count: SAVED_VALUES,
    fixed: true,
  },
  // The slowest workloads come first, so that a quick run has time to catch up afterwards.
  ...IN_FLIGHT.map((messages) =>
    size(
      `in-flight-${messages}`,
      `The duration and size of a snapshot of ${SIZE_ACTORS} actors with ${messages} queued messages on ${SIZE_NODES} worker threads.`,
    ),
  ),
  ...ACTORS.map((actors) =>
    size(
      `actors-${actors}`,
      `The duration and size of a snapshot of ${actors} idle actors on ${SIZE_NODES} worker threads.`,
    ),
  ),
  ...NODES.map((nodes) =>
    size(
      `nodes-${nodes}`,
      `The duration and size of a snapshot of ${SIZE_ACTORS} idle actors on ${nodes} worker threads.`,
    ),
  ),
];

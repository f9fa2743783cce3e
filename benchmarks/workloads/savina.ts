import { rate, type Workload } from './workload.ts';

// `peers/erlang/troupe_savina.erl` has the same sizes.
export const ACCOUNTS = 1_000;
export const TRANSFERS_IN_FLIGHT = 1_000;
export const PHILOSOPHERS = 20;
export const BUFFER = { capacity: 50, producers: 40, consumers: 40 } as const;
export const FIBONACCI = { n: 18, actors: 5_167 } as const;
export const QUEENS = { size: 10, solutions: 724, workers: 20, splitRows: 4 } as const;

/** Returns transfer number `n`. Money moves only to a later account, so accounts never wait for each other in a cycle. */
export function transferOf(n: number): { from: number; to: number; amount: number } {
  const from = (n * 37) % (ACCOUNTS * 0.8);
  return { from, to: from + 1 + ((n * 101) % (ACCOUNTS - from - 1)), amount: 1 + (n % 100) };
}

function workload(name: string, unit: string, count: number, about: string): Workload {
  return { name, about, results: [rate(name, unit)], count };
}

/** Programs of the Savina suite, on two threads. Each run checks its result. */
export const SAVINA: readonly Workload[] = [
  workload(
    'bank',
    'transfers/s',
    30_000,
    `Transfers between ${ACCOUNTS} accounts. The source waits until the destination has confirmed.`,
  ),
  workload(
    'philosophers',
    'meals/s',
    40_000,
    `${PHILOSOPHERS} dining philosophers ask an arbitrator for their forks, and ask again if it declines.`,
  ),
  workload(
    'bounded-buffer',
    'items/s',
    80_000,
    `${BUFFER.producers} producers and ${BUFFER.consumers} consumers share a buffer of ${BUFFER.capacity} items.`,
  ),
  {
    ...workload(
      'fibonacci',
      'actors/s',
      6 * FIBONACCI.actors,
      `Computes Fibonacci number ${FIBONACCI.n} with one actor for each call, twice concurrently. In \`troupe\` and \`erlang\`, an actor sends its result one way and stops itself. In \`troupe:ask\` and \`erlang:otp\`, its parent asks for the result.`,
    ),
    warmsAfter: 100 * FIBONACCI.actors,
  },
  workload(
    'n-queens',
    'solutions/s',
    6 * QUEENS.solutions,
    `${QUEENS.workers} workers find all placements of ${QUEENS.size} queens. Each placement of up to ${QUEENS.splitRows} is a task.`,
  ),
];

import type { Bench } from '../harness/outcome.ts';
import { timed } from '../harness/outcome.ts';
import { LARGE_TABLE } from './large-table.ts';
import { MEMBER_CHANGE } from './member-change.ts';
import { realStoreWorkloads } from './real-store.ts';
import { latencyFigures } from './round-trips.ts';
import { cost, rate, type Workload } from './workload.ts';

/** The parameters of one throughput workload. */
export interface PbftLoad {
  readonly name: string;
  readonly authentication: 'mac' | 'signed';
  readonly replicas: number;
  readonly bytes: number;
  readonly inFlight: number;
  /** With one handle per command in flight, no two commands share a signature. */
  readonly handles: number;
}

const BASE = { authentication: 'mac', replicas: 4, bytes: 0, inFlight: 256, handles: 1 } as const;

export const PBFT_LOADS: readonly PbftLoad[] = [
  { ...BASE, name: 'mac-256' },
  { ...BASE, name: 'signed-256', authentication: 'signed' },
  { ...BASE, name: 'signed-64-clients', authentication: 'signed', inFlight: 64, handles: 64 },
  { ...BASE, name: 'mac-1', inFlight: 1 },
  { ...BASE, name: 'mac-256-1k', bytes: 1_024 },
  { ...BASE, name: 'mac-256-n7', replicas: 7 },
  { ...BASE, name: 'mac-256-n7-1k', replicas: 7, bytes: 1_024 },
  { ...BASE, name: 'mac-256-n13', replicas: 13 },
  { ...BASE, name: 'mac-256-n13-1k', replicas: 13, bytes: 1_024 },
];

export const PARTIES_LOAD: PbftLoad = { ...BASE, name: 'parties-256', authentication: 'signed' };
export const PARTIES_CLIENTS_LOAD: PbftLoad = {
  ...PARTIES_LOAD,
  name: 'parties-64-clients',
  inFlight: 64,
  handles: 64,
};

export const VIEW_CHANGE_MILLISECONDS = 200;
/** V8 needs thousands of rounds of agreement to compile the code that runs once per round. */
const WARM_ROUNDS = 20_000;
/** Reading the clock costs as much as a command, so only every 61st command is timed. */
const TIMED_EVERY = 61;

function throughput({ name, authentication, replicas, bytes, inFlight, handles }: PbftLoad): Workload {
  const clients = handles === 1 ? 'one handle' : `${handles} handles`;
  const isCompared = replicas === 4 && bytes === 0 && handles === 1;
  return {
    name,
    about: `Commands of ${bytes} bytes to a counting machine in memory, on ${replicas} replicas with '${authentication}' authentication, ${inFlight} in flight from ${clients}.`,
    results: [rate(name, 'commands/s'), cost(`${name}-p50`, 'µs'), cost(`${name}-p99`, 'µs')],
    count: 1_000_000,
    ...(isCompared && { warmsAfter: inFlight * WARM_ROUNDS }),
    ...(authentication === 'signed' && handles > 1 && { limit: 'limit:ed25519' }),
  };
}

/** Byzantine agreement, with one thread per replica. */
export const PBFT: readonly Workload[] = [
  ...PBFT_LOADS.map(throughput),
  {
    ...throughput(PARTIES_LOAD),
    about:
      'Empty signed commands to 4 replicas in memory, each in a process of its own, 256 in flight from the process of a backup.',
    warmsAfter: PARTIES_LOAD.inFlight * (WARM_ROUNDS / 4),
    isSlow: true,
  },
  {
    ...throughput(PARTIES_CLIENTS_LOAD),
    about:
      'Empty signed commands to 4 replicas in memory, each in a process of its own, with the default timers. 64 clients in the process of a backup each have a key, four TLS connections and one command in flight.',
    warmsAfter: WARM_ROUNDS,
    isSlow: true,
  },
  ...realStoreWorkloads('in memory'),
  LARGE_TABLE,
  MEMBER_CHANGE,
  {
    name: 'view-change',
    about: `The primary of 4 replicas stops. Reports the time until the next command completes, with a view-change timeout of ${VIEW_CHANGE_MILLISECONDS} ms, and the part of it from the first VIEW-CHANGE on.`,
    results: [cost('view-change', 'ms'), cost('view-change-protocol', 'ms')],
    count: 1,
    fixed: true,
  },
];

/**
 * Keeps `inFlight` commands in flight. The machine answers each command with its count, so the answers of a run must add
 * up to those of consecutive commands.
 *
 * @param proposers one function per handle
 */
export function commandBench(
  { name, bytes, inFlight }: PbftLoad,
  proposers: readonly ((command: string) => Promise<number>)[],
  close: () => Promise<void>,
): Bench {
  const command = 'x'.repeat(bytes);
  let counted = 0;
  return {
    close,
    async run(count) {
      const before = counted;
      counted += count;
      const latencies = new Float64Array(Math.ceil(count / TIMED_EVERY));
      let proposed = 0;
      let sum = 0;
      const loop = async (_: unknown, lane: number): Promise<void> => {
        const propose = proposers[lane % proposers.length] as (command: string) => Promise<number>;
        while (proposed < count) {
          const number = proposed++;
          const started = number % TIMED_EVERY === 0 ? performance.now() : 0;
          const answer = await propose(command);
          sum += answer - before;
          if (started !== 0) latencies[number / TIMED_EVERY] = performance.now() - started;
        }
      };
      const work = (): Promise<unknown> => Promise.all(Array.from({ length: inFlight }, loop));
      const outcome = await timed(count, work, () => (sum === (count * (count + 1)) / 2 ? count : 0));
      return { ...outcome, figures: latencyFigures(name, latencies) };
    },
  };
}

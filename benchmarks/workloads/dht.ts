import { type Bench, timed } from '../harness/outcome.ts';
import { settle } from './raft.ts';
import { fingerprint, REAL_VALUES, type RealValue } from './real-values.ts';
import { latencyFigures } from './round-trips.ts';
import { cost, rate, type Workload } from './workload.ts';

const VALUE_BYTES = 64;
export const VALUE: string = 'x'.repeat(VALUE_BYTES);
/** Used in rotation. */
export const KEYS: readonly string[] = Array.from({ length: 10_000 }, (_, n) => `key-${n}`);
/** Each client has one operation in flight. */
export const CLIENTS = 64;
/** Keys that the store holds while it rebalances. */
export const REBALANCED_KEYS = 100_000;

/** Each member's thread compiles the code separately, and serves only a part of the operations. */
const WARM_OPERATIONS = 600_000;
const SETTLING_OPERATIONS = 10_000;

const SETUP = `${VALUE_BYTES}-byte values, ${CLIENTS} clients, five members`;

/** With one client, every operation wakes a thread, so far fewer fit in the same time. */
const SEQUENTIAL_SHARE = 1 / 25;
/** Members clean their logs from about 100,000 puts on. The warm-up takes twice as many, so every sample includes cleaning. */
const DURABLE_SHARE = 1 / 3;
/** A real value costs several times as much as a short string. */
const REAL_SHARE = 1 / 5;

function workload(name: string, unit: string, about: string, share = 1): Workload {
  const results = [rate(name, unit), cost(`${name}-p50`, 'µs'), cost(`${name}-p99`, 'µs')];
  return { name, about, results, count: 500_000 * share, warmsAfter: WARM_OPERATIONS * share };
}

/** A replicated key-value store. Every workload reports throughput and latency percentiles. */
export const DHT: readonly Workload[] = [
  workload('put-64', 'puts/s', `Puts acknowledged by two of three replicas: ${SETUP} in memory.`),
  workload(
    'put-durable-64',
    'puts/s',
    `Puts synced to disk by two of three replicas, while their logs are cleaned: ${SETUP}.`,
    DURABLE_SHARE,
  ),
  workload('get-64', 'gets/s', `Gets answered by two of three replicas: ${SETUP} in memory.`),
  workload('get-1', 'gets/s', 'The gets of get-64 from one client, one at a time.', SEQUENTIAL_SHARE),
  workload('put-real-64', 'puts/s', 'The puts of put-64, with parsed package.json files as values.', REAL_SHARE),
  workload('get-real-64', 'gets/s', 'The gets of get-64, with parsed package.json files as values.', REAL_SHARE),
  workload('put-strong-64', 'puts/s', 'The puts of put-64 at the strong level, which go through Raft.'),
  workload('get-strong-64', 'gets/s', 'The gets of get-64 at the strong level, which are linearizable.'),
  workload(
    'put-rebalancing-64',
    'puts/s',
    `The puts of put-64 while a sixth member repeatedly joins and leaves a store of ${REBALANCED_KEYS.toLocaleString('en')} keys.`,
  ),
];

/** The values of the workloads with real data. A key always has the same value. */
export class RealValues {
  readonly #byKey: ReadonlyMap<string, RealValue>;

  constructor() {
    const values = REAL_VALUES['real-json']?.() ?? [];
    this.#byKey = new Map(KEYS.map((key, at) => [key, values[at % values.length] as RealValue]));
  }

  of(key: string): RealValue {
    return this.#byKey.get(key) as RealValue;
  }

  matches(key: string, value: RealValue | undefined): boolean {
    return value !== undefined && fingerprint(value) === fingerprint(this.of(key));
  }
}

/**
 * Runs an operation from all clients concurrently and records each latency.
 *
 * @param operation resolves to whether the store gave the expected answer
 */
export function clientsBench(
  name: string,
  operation: (key: string, client: number) => Promise<boolean>,
  clients: number = CLIENTS,
): Bench {
  const share = clients === 1 ? SEQUENTIAL_SHARE : name.includes('-real-') ? REAL_SHARE : 1;
  const bench: Bench = {
    settle: (milliseconds) => settle(bench, WARM_OPERATIONS * share, SETTLING_OPERATIONS * share, milliseconds),
    async run(count) {
      const latencies = new Float64Array(count);
      let started = 0;
      let correct = 0;
      const runClient = async (_: unknown, client: number): Promise<void> => {
        while (started < count) {
          const n = started++;
          const start = performance.now();
          if (await operation(KEYS[n % KEYS.length] as string, client)) correct++;
          latencies[n] = performance.now() - start;
        }
      };
      const outcome = await timed(
        count,
        () => Promise.all(Array.from({ length: clients }, runClient)),
        () => correct,
      );
      return { ...outcome, figures: latencyFigures(name, latencies) };
    },
  };
  return bench;
}

/**
 * Request-reply workloads built from a subject's `ask`: concurrent asks, and sequential round trips that are counted,
 * timed individually, or sent after the receiver has gone to sleep.
 */
import { type Bench, type Outcome, timed } from '../harness/outcome.ts';
import { quantile } from '../harness/statistics.ts';
import { fingerprint, REAL_VALUES, type RealValue } from './real-values.ts';
import { ASLEEP_PAUSE_MILLISECONDS } from './threads.ts';

export interface Echo<Payload = number> {
  /** Sends the payload to the receiver and resolves with its reply. */
  ask(payload: Payload): PromiseLike<number>;
  close?(): Promise<void> | void;
}

/**
 * Builds all request-reply workloads between threads.
 *
 * @param echo Creates an echo receiver for the given number of requests in flight.
 */
export function roundTripWorkloads(echo: (inFlight: number) => Echo | Promise<Echo>) {
  return {
    'ping-pong': async () => askBench(await echo(1), 1),
    'ping-pong-latency': async () => latencyBench(await echo(1)),
    'ping-pong-asleep': async () => asleepBench(await echo(1)),
    ...askWorkloads(echo),
  };
}

export function askWorkloads(echo: (inFlight: number) => Echo | Promise<Echo>) {
  return {
    'ask-1': async () => askBench(await echo(1), 1),
    'ask-16': async () => askBench(await echo(16), 16),
    'ask-256': async () => askBench(await echo(256), 256),
  };
}

/** @param open Creates a receiver that replies with the `fingerprint` of each value. */
export function realValueWorkloads(open: () => Promise<Echo<RealValue>>): Record<string, () => Promise<Bench>> {
  const prepare = async (values: readonly RealValue[]): Promise<Bench> => {
    const receiver = await open();
    const expected = values.map(fingerprint);
    const echo: Echo = {
      ask: (n) => receiver.ask(values[n % values.length] as RealValue),
      close: () => receiver.close?.(),
    };
    return askBench(echo, 16, (n) => expected[n % values.length] as number);
  };
  return Object.fromEntries(Object.entries(REAL_VALUES).map(([name, read]) => [name, () => prepare(read())]));
}

/** A reply counts only if it is the expected number, which by default is the one that was sent. */
export function askBench(echo: Echo, inFlight: number, expected = (n: number): number => n): Bench {
  return closing(echo, async (count) => {
    let asked = 0;
    let right = 0;
    const one = async () => {
      while (asked < count) {
        const n = asked++;
        if ((await echo.ask(n)) === expected(n)) right++;
      }
    };
    return await timed(
      count,
      () => Promise.all(Array.from({ length: inFlight }, one)),
      () => right,
    );
  });
}

/** Times each round trip, and reports the figures `NAME-p50` and `NAME-p99`. */
export function latencyBench(echo: Echo, name = 'ping-pong'): Bench {
  return closing(echo, async (count) => {
    const latencies = new Float64Array(count);
    let right = 0;
    const work = async () => {
      for (let n = 0; n < count; n++) {
        const started = performance.now();
        if ((await echo.ask(n)) === n) right++;
        latencies[n] = performance.now() - started;
      }
    };
    const outcome = await timed(count, work, () => right);
    return { ...outcome, figures: latencyFigures(name, latencies) };
  });
}

/** Longer than any subject polls before sleeping. A timer would be too slow for thousands of pauses. */
const WARMING_PAUSE_MILLISECONDS = 0.25;

/** Measures wake-up latency. The warm-up also lets the receiver sleep, so that the wake-up path is compiled. */
export function asleepBench(echo: Echo): Bench {
  const bench = closing(echo, async (count) => {
    const latencies = new Float64Array(count);
    let right = 0;
    for (let n = 0; n < count; n++) {
      await new Promise((resolve) => setTimeout(resolve, ASLEEP_PAUSE_MILLISECONDS));
      const started = performance.now();
      if ((await echo.ask(n)) === n) right++;
      latencies[n] = performance.now() - started;
    }
    return asleepOutcome(count, right, latencies);
  });
  const askAfterPause = async (n: number) => {
    await new Promise(setImmediate);
    for (const until = performance.now() + WARMING_PAUSE_MILLISECONDS; performance.now() < until;);
    return echo.ask(n);
  };
  return { ...bench, warm: askBench({ ask: askAfterPause }, 1).run };
}

/** Converts latencies in milliseconds to p50 and p99 in microseconds. */
export function latencyFigures(name: string, latencies: Float64Array): Readonly<Record<string, number>> {
  return { [`${name}-p50`]: quantile(latencies, 0.5) * 1_000, [`${name}-p99`]: quantile(latencies, 0.99) * 1_000 };
}

/** Excludes the pauses from the measured time. */
function asleepOutcome(sent: number, handled: number, latencies: Float64Array): Outcome {
  const milliseconds = latencies.reduce((sum, latency) => sum + latency, 0);
  return { sent, handled, milliseconds, figures: latencyFigures('ping-pong-asleep', latencies) };
}

function closing(echo: Echo, run: (count: number) => Promise<Outcome>): Bench {
  return { run, close: () => echo.close?.() };
}

/**
 * Generates load. Each caller begins an operation when its previous one has finished. At a fixed rate it also waits for
 * the operation's intended time, and the latency counts from that time, which avoids coordinated omission.
 */
import { Meter } from './meter.ts';
import type { Measurement } from './result.ts';

/** The interval at which timeouts and interruptions are noticed. @units milliseconds */
const TICK = 100;

export interface Load {
  run(caller: number, count: number): unknown;
  /** Returns whether the load continues after an operation has failed with this error. */
  tolerates?(error: unknown): boolean;
  /** The completed operations of each caller, including tolerated failures. `applyLoad` adds to them. */
  readonly counts: number[];
  readonly rate: number | null;
  readonly timeoutSeconds: number;
  /** Ends the load early. */
  readonly signal: AbortSignal;
  countMessages(): number;
  /** Called regularly for as long as the thread is responsive. */
  onTick(elapsedSeconds: number, operations: number): void;
}

const sleep = (milliseconds: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, milliseconds));

/** Measures operations for some time, and waits for the last ones. Rejects if one times out, or its error is not tolerated. */
export async function applyLoad(load: Load, seconds: number): Promise<Measurement> {
  const { counts, rate, signal, timeoutSeconds } = load;
  const start = performance.now();
  const meter = new Meter(start, seconds * 1_000, load.countMessages);
  const begunAt = counts.map(() => Infinity);
  let end = start + seconds * 1_000;
  let tickedAt = start;
  let begun = 0;
  let queue = Promise.resolve(0);
  const nextDue = (): number => (rate === null ? Infinity : start + (1_000 * begun) / rate);

  /** Idle callers queue up here, so that only one has a timer. Resolves with the intended time. */
  const takeTurn = async (): Promise<number> => {
    for (let now = performance.now(); now < end && !signal.aborted; now = performance.now()) {
      const due = nextDue();
      if (due <= now) {
        begun++;
        return due;
      }
      await sleep(Math.min(due - now, end - now, TICK));
    }
    return Infinity;
  };
  const call = async (caller: number): Promise<void> => {
    for (let now = start; now < end && !signal.aborted;) {
      // Operations that never wait for I/O would starve the event loop.
      if (now - tickedAt > 2 * TICK) await new Promise(setImmediate);
      const from = rate === null ? performance.now() : await (queue = queue.then(takeTurn));
      if (from === Infinity) return;
      begunAt[caller] = Math.max(from, now);
      let hasFailed = false;
      try {
        await load.run(caller, (counts[caller] as number) + 1);
      } catch (error) {
        if (!load.tolerates?.(error)) throw error;
        hasFailed = true;
      }
      (counts[caller] as number)++;
      begunAt[caller] = Infinity;
      now = performance.now();
      if (hasFailed) meter.failed++;
      else meter.record(from, now);
    }
  };

  const hung = Promise.withResolvers<never>();
  const timer = setInterval(() => {
    tickedAt = performance.now();
    if (tickedAt - Math.min(...begunAt) > timeoutSeconds * 1_000) hung.reject(timedOut(timeoutSeconds));
    load.onTick((tickedAt - start) / 1_000, meter.operations);
  }, TICK);
  try {
    await Promise.race([hung.promise, Promise.all(counts.map((_, caller) => call(caller)))]);
  } finally {
    clearInterval(timer);
    // After a failure, this stops the other callers.
    end = Math.min(end, performance.now());
  }
  const now = performance.now();
  return meter.finish(now, () => {
    for (; nextDue() < end; begun++) meter.recordUnsent(now - nextDue());
  });
}

/** Has no stack, which would only point into this package. */
export function timedOut(seconds: number): Error {
  const error = new Error(`It did not finish within ${seconds} s. If it needs longer, raise --timeout.`);
  return Object.assign(error, { stack: '' });
}

/** Turns the latencies of operations, CPU time and message counts into the figures of each round and of all rounds. */
import { createHistogram, type Histogram } from 'node:perf_hooks';
import { byMetric, type Measurement, type Metric } from './result.ts';

export const ROUNDS = 5;

interface Reading {
  readonly at: number;
  readonly operations: number;
  readonly cpu: number;
  readonly messages: number;
}

/** All times are in milliseconds. */
export class Meter {
  operations = 0;
  failed = 0;
  #unsent = 0;
  readonly #countMessages: () => number;
  readonly #roundLength: number;
  readonly #round = createHistogram();
  readonly #all = createHistogram();
  readonly #rounds: Record<Metric, number>[] = [];
  readonly #first: Reading;
  #last: Reading;

  constructor(now: number, length: number, countMessages: () => number) {
    this.#countMessages = countMessages;
    this.#roundLength = length / ROUNDS;
    this.#first = this.#last = this.#read(now);
  }

  record(start: number, now: number): void {
    this.operations++;
    this.#round.record(nanoseconds(now - start));
    // The last round takes the remaining time, so that no round is too short to mean anything.
    const isLast = now - this.#first.at > (ROUNDS - 0.5) * this.#roundLength;
    if (!isLast && now - this.#last.at >= this.#roundLength) this.#endRound(now);
  }

  /** Counts an operation that never began with its wait so far. Otherwise a stall at the end would be hidden. */
  recordUnsent(waited: number): void {
    this.#unsent++;
    this.#round.record(nanoseconds(waited));
  }

  /** @param recordUnsent called after the clocks have been read */
  finish(now: number, recordUnsent: () => void): Measurement {
    const end = this.#read(now);
    recordUnsent();
    this.#endRound(now, end);
    const { operations } = this;
    const totals = {
      seconds: (now - this.#first.at) / 1_000,
      operations,
      failed: this.failed,
      unsent: this.#unsent,
      rounds: this.#rounds.length,
    };
    if (operations === 0) return { ...totals, ...byMetric(() => null), spread: null };
    const overall = figures(this.#first, end, this.#all);
    const spread = byMetric((metric) => {
      const values = [overall, ...this.#rounds].map((round) => round[metric]);
      return [Math.min(...values), Math.max(...values)] as const;
    });
    return { ...totals, ...overall, spread };
  }

  #endRound(now: number, reading = this.#read(now)): void {
    if (reading.operations > this.#last.operations) this.#rounds.push(figures(this.#last, reading, this.#round));
    this.#all.add(this.#round);
    this.#round.reset();
    this.#last = reading;
  }

  #read(at: number): Reading {
    const { user, system } = process.cpuUsage();
    return { at, operations: this.operations, cpu: user + system, messages: this.#countMessages() };
  }
}

const nanoseconds = (milliseconds: number): number => Math.max(1, Math.round(milliseconds * 1e6));

function figures(from: Reading, to: Reading, latencies: Histogram): Record<Metric, number> {
  const operations = to.operations - from.operations;
  return {
    operationsPerSecond: (1_000 * operations) / (to.at - from.at),
    latencyP50Microseconds: latencies.percentile(50) / 1_000,
    latencyP99Microseconds: latencies.percentile(99) / 1_000,
    latencyP999Microseconds: latencies.percentile(99.9) / 1_000,
    cpuMicrosecondsPerOperation: (to.cpu - from.cpu) / operations,
    messagesPerOperation: (to.messages - from.messages) / operations,
  };
}

/**
 * Terminates nodes that hang, which is the only way to stop a handler in an infinite loop.
 *
 * Each node increments a heartbeat counter in shared memory from a timer. A node is unresponsive if its heartbeat stops
 * while its event loop is busy. An idle node is not busy, and a heavily loaded one still beats.
 *
 * After `hangTimeout`, the watchdog samples the thread's CPU time, which V8 reports even during a loop. A thread that
 * is using the CPU is terminated. One that is not may be blocked or starved of CPU, so it gets a second period. So does
 * one that does not answer: it is in an uninterruptible native call, which may only be copying a long string.
 *
 * If the watchdog's own timer is late, all timeouts start over. The watchdog is disabled while the inspector is open.
 */

import { performance } from 'node:perf_hooks';
// Fake timers replace the globals, and advancing them would make every node look hung.
import { clearInterval, clearTimeout, setInterval, setTimeout } from 'node:timers';
import type { Worker } from 'node:worker_threads';
import { type Logger, Stat, type StatsBlock, statsBlock } from '@troupe/actors';

/** The interval between checks, in milliseconds. */
const POLL_MILLISECONDS = 100;
/** A longer gap between checks means that the watchdog's own thread stalled. */
const STALL = POLL_MILLISECONDS * 5;
/** The minimum event loop utilization of a node that hangs. */
const BUSY = 0.95;
/** The minimum CPU share of a thread that counts as running. On a loaded machine it can be far below 1. */
const RUNS = 0.25;
/** A blocked thread has a CPU share below this. A looping one has more, even on a loaded machine. */
const WAITS = 0.05;
/**
 * How long a thread may take to report its CPU time, in milliseconds. On a loaded machine it may not be scheduled for a
 * while.
 */
const CPU_TIMEOUT = 1_000;
/** The number of `hangTimeout` periods after which even a blocked thread is terminated. */
const PERIODS_MAX = 2;

interface Watched {
  readonly worker: Worker;
  readonly stats: StatsBlock;
  readonly timeout: number;
  beat: number;
  since: number;
  utilization: ReturnType<Worker['performance']['eventLoopUtilization']>;
  silences: number;
  isSampling: boolean;
}

export class Watchdog {
  private readonly log: Logger;
  private readonly end: (node: string, why: string) => Promise<void>;
  private readonly watched = new Map<string, Watched>();
  private timer: NodeJS.Timeout | undefined = undefined;
  private lastCheck = 0;

  constructor(log: Logger, end: (node: string, why: string) => Promise<void>) {
    this.log = log;
    this.end = end;
  }

  start(): void {
    this.lastCheck = performance.now();
    this.timer = setInterval(() => this.poll(), POLL_MILLISECONDS);
    this.timer.unref();
  }

  stop(): void {
    clearInterval(this.timer);
    this.watched.clear();
  }

  watch(node: string, worker: Worker, stats: SharedArrayBuffer, timeout: number | false): void {
    if (timeout === false) return;
    const watched: Watched = {
      worker,
      stats: statsBlock(stats),
      timeout,
      beat: -1,
      since: 0,
      utilization: utilizationOf(worker),
      silences: 0,
      isSampling: false,
    };
    this.watched.set(node, watched);
    this.begin(watched, -1, performance.now());
  }

  forget(node: string): void {
    this.watched.delete(node);
  }

  private poll(): void {
    const now = performance.now();
    const isOff = now - this.lastCheck > STALL || process.getBuiltinModule('node:inspector').url() !== undefined;
    this.lastCheck = now;
    for (const [node, watched] of this.watched) {
      const beat = watched.stats[Stat.Heartbeat] ?? 0;
      if (isOff || beat !== watched.beat) this.begin(watched, beat, now);
      else if (now - watched.since >= watched.timeout * (watched.silences + 1))
        void this.checkUnresponsive(node, watched, now);
    }
  }

  /** Restarts the timeout for a node. */
  private begin(watched: Watched, beat: number, now: number): void {
    watched.beat = beat;
    watched.since = now;
    watched.silences = 0;
    watched.utilization = utilizationOf(watched.worker);
  }

  private async checkUnresponsive(node: string, watched: Watched, now: number): Promise<void> {
    const { utilization } = utilizationOf(watched.worker, watched.utilization);
    if (utilization < BUSY) return this.begin(watched, watched.beat, now);
    if (watched.isSampling) return;
    watched.isSampling = true;
    const { beat, silences, since } = watched;
    const cpu = await cpuShare(watched.worker);
    watched.isSampling = false;
    // Stop if the node has exited, its heartbeat resumed, or this thread stalled during the measurement.
    if (this.watched.get(node) !== watched || watched.since !== since || watched.silences !== silences) return;
    if ((watched.stats[Stat.Heartbeat] ?? 0) !== beat) return;
    if ((cpu === undefined || cpu < RUNS) && ++watched.silences < PERIODS_MAX) return;
    this.watched.delete(node);
    const silence = Math.round(performance.now() - watched.since);
    const why = `it was unresponsive for ${silence} ms, with its event loop ${percent(utilization)} busy, ${describe(cpu)}`;
    this.end(node, why).catch((error) => this.log.error({ node, err: error }, 'failed to terminate a hung node'));
  }
}

/** Bun cannot measure a worker's event loop, so there a node without a heartbeat counts as busy. */
function utilizationOf(worker: Worker, since?: Watched['utilization']): Watched['utilization'] {
  if (process.versions['bun'] !== undefined) return { idle: 0, active: 0, utilization: 1 };
  return worker.performance.eventLoopUtilization(since);
}

/**
 * Samples the thread's CPU share. Returns NaN if Node.js cannot measure it, or `undefined` if the thread does not
 * answer.
 */
async function cpuShare(worker: Worker): Promise<number | undefined> {
  if (typeof worker.cpuUsage !== 'function') return Number.NaN;
  const start = performance.now();
  const first = await cpuTime(worker);
  if (first === undefined) return undefined;
  await new Promise((resolve) => setTimeout(resolve, POLL_MILLISECONDS).unref());
  const second = await cpuTime(worker);
  return second === undefined ? undefined : (second - first) / (performance.now() - start);
}

/** Returns the thread's total CPU time, in milliseconds. */
async function cpuTime(worker: Worker): Promise<number | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(resolve, CPU_TIMEOUT, undefined).unref();
  });
  const used = worker.cpuUsage().then(
    ({ user, system }) => (user + system) / 1_000,
    () => undefined,
  );
  const first = await Promise.race([used, late]);
  clearTimeout(timer);
  return first;
}

const percent = (part: number): string => `${Math.round(part * 100)}%`;

function describe(cpu: number | undefined): string {
  if (cpu === undefined) return 'in a native call that does not return';
  if (Number.isNaN(cpu)) return 'in a loop or a wait';
  return cpu >= WAITS ? `in a loop that takes ${percent(cpu)} of a CPU` : `waiting, with ${percent(cpu)} of a CPU`;
}

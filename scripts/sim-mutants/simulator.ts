/** A worker thread that runs seeds, and that is replaced after a mutant has crashed or blocked it. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { Reply, Request, Setup } from './worker.ts';

/** A seed that uses this much CPU time is in an endless loop. */
const STALL_SECONDS = 60;
/** So is a mutant that takes this much longer than its seed did without it. */
const SLOWDOWN = { factor: 20, seconds: 4 };
const RESOURCE_LIMITS = { maxYoungGenerationSizeMb: 192, maxOldGenerationSizeMb: 2_048 };
const CRASHED = { hash: '', reached: [], changed: [], changedOnLoad: [] };

export class Simulator {
  readonly #setup: Setup;
  #worker: Worker | undefined;
  /** The duration of this worker's last run without a mutant. */
  #baselineSeconds = Infinity;

  constructor(setup: Setup) {
    this.#setup = setup;
  }

  async run(request: Request): Promise<Reply> {
    const worker = (this.#worker ??= this.#start());
    const stalled = new AbortController();
    const isBaseline = request.active.length === 0;
    if (isBaseline) this.#baselineSeconds = Infinity;
    const limit = Math.min(STALL_SECONDS, SLOWDOWN.seconds + SLOWDOWN.factor * this.#baselineSeconds);
    const start = performance.now();
    let first: number | undefined;
    const watchdog = setInterval(async () => {
      const usage = await worker.cpuUsage().catch(() => undefined);
      const seconds = (usage?.user ?? 0) / 1e6;
      first ??= seconds;
      if (seconds - first > limit) stalled.abort();
    }, 1_000);
    try {
      worker.postMessage(request);
      return (await once(worker, 'message', { signal: stalled.signal }))[0];
    } catch (error) {
      await this.stop();
      return { ...CRASHED, failure: stalled.signal.aborted ? 'the seed does not finish' : String(error) };
    } finally {
      clearInterval(watchdog);
      if (isBaseline) this.#baselineSeconds = (performance.now() - start) / 1_000;
    }
  }

  async stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }

  #start(): Worker {
    this.#baselineSeconds = Infinity;
    const url = new URL('./worker.ts', import.meta.url);
    const worker = new Worker(url, { workerData: this.#setup, resourceLimits: RESOURCE_LIMITS });
    return worker.on('error', () => {
      if (this.#worker === worker) this.#worker = undefined;
    });
  }
}

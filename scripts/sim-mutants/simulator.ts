/** A worker thread that runs seeds, and that is replaced after a mutant has crashed or blocked it. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { Reply, Request, Setup } from './worker.ts';

/** A seed that uses this much CPU time is in an endless loop. */
const STALL_SECONDS = 40;
const RESOURCE_LIMITS = { maxYoungGenerationSizeMb: 192, maxOldGenerationSizeMb: 2_048 };
const CRASHED = { hash: '', missing: [], reached: [], changed: [], changedOnLoad: [] };

export class Simulator {
  readonly #setup: Setup;
  #worker: Worker | undefined;

  constructor(setup: Setup) {
    this.#setup = setup;
  }

  async run(request: Request): Promise<Reply> {
    const worker = (this.#worker ??= this.#start());
    const stalled = new AbortController();
    let first: number | undefined;
    const watchdog = setInterval(async () => {
      const usage = await worker.cpuUsage().catch(() => undefined);
      const seconds = (usage?.user ?? 0) / 1e6;
      first ??= seconds;
      if (seconds - first > STALL_SECONDS) stalled.abort();
    }, 1_000);
    try {
      worker.postMessage(request);
      return (await once(worker, 'message', { signal: stalled.signal }))[0];
    } catch (error) {
      await this.stop();
      return { ...CRASHED, failure: stalled.signal.aborted ? 'the seed does not finish' : String(error) };
    } finally {
      clearInterval(watchdog);
    }
  }

  async stop(): Promise<void> {
    const worker = this.#worker;
    this.#worker = undefined;
    await worker?.terminate();
  }

  #start(): Worker {
    const url = new URL('./worker.ts', import.meta.url);
    const worker = new Worker(url, { workerData: this.#setup, resourceLimits: RESOURCE_LIMITS });
    return worker.on('error', () => {
      if (this.#worker === worker) this.#worker = undefined;
    });
  }
}

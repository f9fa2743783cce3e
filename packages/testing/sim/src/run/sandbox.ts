/**
 * A simulation worker thread and its monitor. The parent terminates a worker that stops producing events or uses too
 * much memory, and reports the event it was handling.
 */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { Worker, type WorkerOptions } from 'node:worker_threads';
import * as Comlink from 'comlink';
import nodeEndpoint from 'comlink/dist/esm/node-adapter.mjs';
import { simError } from '../errors.ts';
import { mustRunOnNode } from '../runtime.ts';
import { keepLoopsInterruptible } from './interruptible-loops.ts';
import { type Beat, Pulse } from './pulse.ts';
import { LOAD_MILLISECONDS, type SandboxOptions } from './sandbox-options.ts';
import type { SimulationWorker, WorkerSetup } from './worker.ts';

/** The interval between checks of a worker, in milliseconds. */
const POLL_MILLISECONDS = 25;
/** Reaching V8's own heap limit can abort the whole process, so it is set to this multiple of the worker's limit. */
const HARD_LIMIT = 4;
/**
 * Node.js grants a thread that reaches its heap limit 16 MB more to shut down in. With V8's default young generation
 * size, one collection can promote more than that, and V8 then aborts the whole process.
 */
const YOUNG_MEGABYTES = 48;
const MEGABYTE = 2 ** 20;
/**
 * A stalled event that has allocated more than 1/HOARD of the memory limit gets HOARDING times the usual time. Even on
 * a busy machine it then reaches the limit, and is reported as a memory error rather than as a hang.
 */
const HOARD = 8;
const HOARDING = 4;
/**
 * Works around a V8 crash. Node.js strips types from `.ts` files using WebAssembly. After many calls from WebAssembly
 * to JavaScript, V8 compiles a wrapper, and freeing the wrapper of an exited thread sometimes aborts the process
 * (`Check failed: jit_page.has_value()`). This budget is too large ever to be reached.
 */
const GENERIC_WRAPPERS = '--wasm-wrapper-tiering-budget=2000000000';
/** The default directory for the Node.js compile cache, which lets later workers load faster. */
const COMPILED = join(tmpdir(), 'node-compile-cache');
/** The flags with which a simulated process can load its own modules. */
const MODULE_FLAGS =
  '--experimental-vm-modules --experimental-import-meta-resolve --disable-warning=ExperimentalWarning';

function startWorker(options: WorkerOptions): Worker {
  const entry = new URL('./worker.ts', import.meta.url);
  const env: NodeJS.ProcessEnv = { NODE_COMPILE_CACHE: COMPILED, ...process.env };
  try {
    return new Worker(entry, {
      ...options,
      env: { ...env, NODE_OPTIONS: `${env['NODE_OPTIONS'] ?? ''} ${MODULE_FLAGS}` },
    });
  } catch (error) {
    // A flag for the whole process is accepted only if NODE_OPTIONS is unchanged.
    if ((error as NodeJS.ErrnoException).code !== 'ERR_WORKER_INVALID_EXEC_ARGV') throw error;
    return new Worker(entry, { ...options, env });
  }
}

/** The worker died or was terminated before it answered. */
export class Fatal extends Error {
  readonly kind: 'endless' | 'memory' | 'ended';
  readonly seed: number;
  readonly label: string;

  /** `why` describes the cause. */
  constructor(kind: Fatal['kind'], seed: number, label: string, why: string = kind) {
    super(why);
    this.kind = kind;
    this.seed = seed;
    this.label = label;
  }
}

export class Sandbox implements AsyncDisposable {
  readonly #options: SandboxOptions;
  readonly #pulse = new Pulse();
  readonly #worker: Worker;
  readonly #remote: Comlink.Remote<SimulationWorker>;
  readonly #ended: Promise<never>;
  /** The worker's most recently reported memory use. */
  #usedBytes = 0;
  #isAsked = false;

  /** With `isCareful`, the worker records each event's label for error messages, which is slower. */
  constructor(options: SandboxOptions, isCareful = false) {
    mustRunOnNode();
    this.#options = options;
    const { loader, argument, strategy, heapMegabytes } = options;
    setFlagsFromString(GENERIC_WRAPPERS);
    const setup: WorkerSetup = { loader, argument, strategy, pulse: this.#pulse.memory, isCareful };
    this.#worker = startWorker({
      workerData: setup,
      stdout: true,
      resourceLimits: { maxOldGenerationSizeMb: HARD_LIMIT * heapMegabytes, maxYoungGenerationSizeMb: YOUNG_MEGABYTES },
    });
    keepLoopsInterruptible(this.#worker);
    // Redirect the simulated code's output to stderr, because the caller may be printing JSON to stdout.
    this.#worker.stdout.on('data', (logged: Buffer) => process.stderr.write(logged));
    this.#remote = Comlink.wrap<SimulationWorker>(nodeEndpoint(this.#worker));
    this.#ended = new Promise((_, reject) => {
      this.#worker.once('error', (error: NodeJS.ErrnoException) => reject(this.#whyEnded(error)));
      this.#worker.once('exit', (code) => reject(this.#endedBy(`exit code ${code}`)));
    });
    this.#ended.catch(() => {});
  }

  /** @throws (rejects with) `Fatal`, or any error from the simulation module. */
  async call<T>(ask: (worker: Comlink.Remote<SimulationWorker>) => T): Promise<Awaited<T>> {
    const watch = new AbortController();
    try {
      return await Promise.race([ask(this.#remote), this.#ended, this.#watch(watch.signal)]);
    } finally {
      watch.abort();
    }
  }

  /** Asks a search to stop and report its results so far. */
  cut(): void {
    this.#pulse.cut();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#worker.terminate();
  }

  /** Rejects when the worker stops producing events or uses too much memory. */
  async #watch(signal: AbortSignal): Promise<never> {
    const {
      stallMilliseconds,
      heapMegabytes,
      loadMilliseconds = Math.max(LOAD_MILLISECONDS, stallMilliseconds),
    } = this.#options;
    let last = this.#pulse.read();
    let lastAt = performance.now();
    let usedBefore = this.#usedBytes;
    for (;;) {
      await setTimeout(POLL_MILLISECONDS, undefined, { signal });
      const beat = this.#pulse.read();
      const silence = performance.now() - lastAt;
      if (beat.events !== last.events) {
        last = beat;
        lastAt = performance.now();
        usedBefore = this.#usedBytes;
      } else if (beat.events === 0 && silence > loadMilliseconds) {
        void this.#worker.terminate();
        throw simError(
          'TROUPE_SIM_DEFINITION',
          `The simulation module was still loading after ${loadMilliseconds} ms. Look for a loop or a top-level await that never finishes.`,
        );
      } else if (beat.events > 0 && silence > stallMilliseconds) {
        const isHoarding = this.#usedBytes - usedBefore > (heapMegabytes * MEGABYTE) / HOARD;
        if (!isHoarding || silence > HOARDING * stallMilliseconds) throw this.#give('endless', beat);
      }
      if (this.#usedBytes > heapMegabytes * MEGABYTE) throw this.#give('memory', this.#pulse.read());
      this.#askForMemory();
    }
  }

  /** Requests heap statistics without waiting. A worker answers even during a loop. Its exit is handled elsewhere. */
  #askForMemory(): void {
    if (this.#isAsked) return;
    this.#isAsked = true;
    const answered = (usedBytes: number): void => {
      this.#isAsked = false;
      this.#usedBytes = usedBytes;
    };
    this.#worker.getHeapStatistics().then(
      ({ used_heap_size, external_memory }) => answered(used_heap_size + external_memory),
      () => answered(0),
    );
  }

  /** Terminates the worker so that it does not hold on to a CPU core or memory. */
  #give(kind: Fatal['kind'], { seed, label }: Beat): Fatal {
    void this.#worker.terminate();
    return new Fatal(kind, seed, label);
  }

  #whyEnded(error: NodeJS.ErrnoException): unknown {
    if (error?.code === 'ERR_WORKER_OUT_OF_MEMORY') {
      const { seed, label } = this.#pulse.read();
      return new Fatal('memory', seed, label);
    }
    return this.#endedBy(error instanceof Error ? (error.stack ?? error.message) : String(error));
  }

  #endedBy(why: string): Error {
    const { seed, label, events } = this.#pulse.read();
    if (events > 0) return new Fatal('ended', seed, label, why);
    return simError('TROUPE_SIM_DEFINITION', `The simulation module exited its thread while loading: ${why}.`);
  }
}

/**
 * Runs events one at a time. The next event starts only after all work caused by the previous one has finished,
 * including the continuations of async handlers.
 *
 * V8's promise hooks show whether continuations may be pending. Synchronous handlers therefore run in a plain loop.
 * After an async handler, the loop waits for a microtask and then `process.nextTick`, which runs once the microtask
 * queue is empty.
 */
import { promiseHooks } from 'node:v8';
import { processContext } from '../../guards/process-context.ts';
import type { SimHost } from '../nodes/sim-host.ts';

export interface Steps {
  /** Runs the next event. Returns `false` when the run is over. */
  step(): boolean;
  /** Called when all work caused by the event has finished. */
  rested(): void;
}

// Capture the originals, because guards replace them during a run.
const { nextTick } = process;
const later = setImmediate;
const settled = Promise.resolve();

/** The number of events to run before yielding to the real event loop. */
const EVENTS_A_TURN = 1_024;

export class EventLoop {
  /** Whether an event, or work that it caused, is running. */
  isRunning = false;
  /** The owner of the running event, if it has one. */
  current: SimHost | undefined = undefined;
  /** Real work that must finish before the next event. */
  private blockers: (() => Promise<void>)[] = [];
  private tasks: (() => void)[] = [];
  private isDirty = false;
  /** Whether a callback was queued since the loop last waited. */
  private hasCallbacks = false;
  private readonly mark = (): void => {
    this.isDirty = true;
  };

  /** Queues a task to run after the current event and before the next. */
  soon(run: () => void): void {
    this.tasks.push(run);
  }

  /** Runs real asynchronous work, without guards, after the current event. The next event waits for it. */
  block(work: () => Promise<void>): void {
    this.blockers.push(work);
  }

  /** Runs synchronous code with the real APIs. */
  unguarded<T>(code: () => T): T {
    const { isRunning } = this;
    this.isRunning = false;
    try {
      return processContext.exit(code);
    } finally {
      this.isRunning = isRunning;
    }
  }

  /** Reports a `process.nextTick` or `queueMicrotask` call, which promise hooks miss. */
  disturb(): void {
    this.hasCallbacks = true;
    this.isDirty = true;
  }

  /** Runs events until `steps.step` returns `false`. Rejects if anything throws. */
  async run(steps: Steps): Promise<void> {
    const unhook = promiseHooks.createHook({ init: this.mark, settled: this.mark }) as unknown as () => void;
    try {
      await new Promise<void>((resolve, reject) => {
        later(() => this.turn(steps, resolve, reject));
      });
    } finally {
      this.isRunning = false;
      this.tasks = [];
      unhook();
    }
  }

  private turn(steps: Steps, resolve: () => void, reject: (error: unknown) => void): void {
    const proceed = (): void => {
      // A `process.nextTick` callback may be queued behind this one, or may have just settled a promise. Wait again.
      this.isDirty = this.hasCallbacks;
      this.hasCallbacks = false;
      advance();
    };
    const hop = (): void => {
      // In a simulation worker, the guards are installed before this module loads, and they report this call too.
      const { hasCallbacks } = this;
      nextTick(proceed);
      this.hasCallbacks = hasCallbacks;
    };
    let left = EVENTS_A_TURN;
    const advance = (): void => {
      try {
        for (;;) {
          this.runTasks();
          if (this.isDirty) return void settled.then(hop);
          if (this.isRunning) steps.rested();
          this.isRunning = false;
          if (this.blockers.length > 0)
            return void this.runBlockers().then(() => later(() => this.turn(steps, resolve, reject)), reject);
          if (--left < 0) return void later(() => this.turn(steps, resolve, reject));
          this.isRunning = true;
          this.isDirty = false;
          if (!steps.step()) return resolve();
        }
      } catch (error) {
        reject(error);
      }
    };
    proceed();
  }

  private async runBlockers(): Promise<void> {
    for (const work of this.blockers.splice(0)) await work();
  }

  private runTasks(): void {
    const { tasks } = this;
    if (tasks.length === 0) return;
    // Tasks may append more tasks.
    for (let next = 0; next < tasks.length; next++) (tasks[next] as () => void)();
    tasks.length = 0;
  }
}

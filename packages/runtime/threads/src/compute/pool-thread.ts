/**
 * One thread of the pool, as the main thread sees it.
 *
 * Each thread has a piscina instance of its own, with `minThreads: 0`. An instance with several threads gives tasks to
 * threads that are still starting, cannot take one thread out of service, and refills itself after `destroy()`.
 */

import { clearTimeout, setImmediate, setTimeout } from 'node:timers';
import type { ResourceLimits } from 'node:worker_threads';
import type { Milliseconds, WorkBytes } from '@troupe/actors';
import type { Piscina } from 'piscina';
import { countReceived } from '../runtime/buffer-collector.ts';
import { keepGenericWrappers } from '../runtime/generic-wrappers.ts';
import { isCommonJs } from '../runtime/import-module.ts';
import { BatchMemory } from './batch-memory.ts';
import { Handoff } from './handoff.ts';
import type { LateErrorReport } from './late-errors.ts';
import { POLL_MAX, Polling } from './polling.ts';
import { Hang } from './pool-errors.ts';
import { sharedNow } from './shared-clock.ts';
import type { TaskModule } from './task-queue.ts';
import {
  type PostedInput,
  postedBytes,
  type TaskFunction,
  type ThreadReply,
  type ThreadRequest,
} from './thread-request.ts';

const ENTRY = isCommonJs
  ? new URL('./compute-task.ts', import.meta.url)
  : new URL('./compute-worker.ts', import.meta.url);
const { isArrayBuffer } = process.getBuiltinModule('node:util').types;
/** How often a long start or import is checked. It also lets the thread's own limit on an import expire first. */
const LOAD_CHECK: Milliseconds = 1_000;

/** What a thread needs from its pool, and reports to it. Nothing is reported after `onEnded`. */
export interface ThreadOwner {
  readonly resourceLimits: ResourceLimits | undefined;
  /** Returns the `hangTimeout` that applies to the import of a module, or to the start of a thread. */
  hangTimeoutOf(module: TaskModule | undefined): Milliseconds;
  onStarted(thread: PoolThread): void;
  /** @param failure The encoded error, if the import has failed. */
  onImported(thread: PoolThread, module: TaskModule, failure: WorkBytes | undefined): void;
  /** @param result The result of the batch's last task, if it is not in the memory. */
  onBatchDone(thread: PoolThread, result: WorkBytes | undefined): void;
  onLateError(thread: PoolThread, report: LateErrorReport): void;
  /** @param failure Undefined if the pool had no further use for the thread. */
  onEnded(thread: PoolThread, failure: { readonly cause: unknown } | undefined): void;
}

export class PoolThread {
  readonly memory: BatchMemory = new BatchMemory();
  readonly createdAt: Milliseconds = sharedNow();
  readonly modules: Set<TaskModule> = new Set();
  /** Node.js remembers a failed import for the life of its thread. */
  readonly failedModules: Set<TaskModule> = new Set();
  /** The module that the thread is importing, or will import once it has started. */
  importing: TaskModule | undefined = undefined;
  importRequestedAt: Milliseconds = 0;
  isStarted = false;
  isRunning = false;
  hasRunTask = false;
  isEnded = false;
  idleSince: Milliseconds = this.createdAt;
  /** An uncaught error may have damaged the thread's state. The thread ends after its current work. */
  lateError: Error | undefined = undefined;
  /** Resolves when the operating system's thread is gone. */
  exited: Promise<unknown> = Promise.resolve();
  private readonly owner: ThreadOwner;
  private readonly handoff = new Handoff();
  /** The ids of the functions that the thread knows. */
  private readonly functions = new Set<number>();
  private piscina: Piscina<ThreadRequest, ThreadReply> | undefined = undefined;
  private loadTimer: NodeJS.Timeout | undefined = undefined;
  private readonly polling = new Polling();
  /** 0 unless the main thread is polling for the end of the batch. */
  private pollUntil: Milliseconds = 0;
  private isPolling = false;
  private isWaiting = false;

  constructor(owner: ThreadOwner) {
    this.owner = owner;
  }

  /** Whether the thread can be given an import. It can be given a batch if it also has the module. */
  get isFree(): boolean {
    return !this.isRunning && this.importing === undefined;
  }

  /** The module whose import has begun and not ended. */
  get loadingModule(): TaskModule | undefined {
    return this.handoff.importsTaken > this.modules.size + this.failedModules.size ? this.importing : undefined;
  }

  /** Resolves when the thread has started or ended. */
  async start(Pool: typeof Piscina): Promise<void> {
    if (this.isEnded) return;
    try {
      keepGenericWrappers();
      const { resourceLimits } = this.owner;
      const piscina = (this.piscina = new Pool({
        filename: ENTRY.href,
        name: 'work',
        minThreads: 0,
        maxThreads: 1,
        idleTimeout: Infinity,
        // The next request can be posted while the reply to the last one is still unread.
        concurrentTasksPerWorker: 2,
        recordTiming: false,
        // With atomics, a thread blocks until the next task. Work that a task left running would freeze.
        atomics: 'disabled',
        ...(resourceLimits && { resourceLimits }),
      }));
      piscina.on('error', this.fail);
      piscina.on('message', (message) => {
        // A task may post other messages.
        if (message?.troupeLateError && !this.isEnded) this.owner.onLateError(this, message);
      });
      const started = this.load({ op: 'start', memory: this.memory.buffer, handoff: this.handoff.buffer }, undefined);
      for (const worker of piscina.threads) {
        this.exited = new Promise((resolve) => worker.once('exit', resolve));
        worker.on('error', this.fail).once('exit', (code) => this.fail(new Error(`worker exited with code: ${code}`)));
      }
      await started;
    } catch (error) {
      this.fail(error);
    }
    if (this.isEnded) return;
    this.isStarted = true;
    if (this.importing !== undefined) this.sendImport(this.importing);
    this.owner.onStarted(this);
  }

  importModule(module: TaskModule): void {
    this.importing = module;
    this.importRequestedAt = sharedNow();
    if (this.isStarted) this.sendImport(module);
  }

  /**
   * Runs the batch that is in `memory`.
   *
   * @param mayPoll Whether both threads have a CPU core, so that they can poll for each other.
   */
  run(task: TaskFunction, input: PostedInput | undefined, mayPoll: boolean, now: Milliseconds): void {
    this.isRunning = true;
    const isKnown = input === undefined && this.functions.has(task.id);
    if (!this.handoff.offer(isKnown ? task.id : undefined, mayPoll)) {
      this.functions.add(task.id);
      // piscina takes an array, but infers its type from the overload of `postMessage` that takes options.
      const transferList = (input?.moved.filter(isArrayBuffer) ?? []) as never;
      this.piscina!.run({ op: 'run', ...task, input }, { transferList }).then(this.onReply, this.fail);
    }
    this.pollUntil = mayPoll && input === undefined && this.polling.isWorthTrying() ? now + POLL_MAX : 0;
    this.watch();
  }

  /** Terminates the thread because of an error or a time limit. */
  readonly fail = (cause: unknown): void => this.end({ cause });

  /** Terminates the thread, whatever it is doing. */
  end(failure?: { readonly cause: unknown }): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.memory.truncate(0);
    clearTimeout(this.loadTimer);
    this.handoff.close();
    void this.piscina?.destroy();
    this.owner.onEnded(this, failure);
  }

  private sendImport(module: TaskModule): void {
    this.load({ op: 'import', url: module.url }, module).then((failure) => {
      if (this.lateError !== undefined) this.fail(this.lateError);
      if (this.isEnded) return;
      this.importing = undefined;
      this.idleSince = sharedNow();
      (failure === undefined ? this.modules : this.failedModules).add(module);
      this.owner.onImported(this, module, failure);
    }, this.fail);
  }

  /** Sends a request that starts the thread or imports a module, and limits its time. */
  private async load(request: ThreadRequest, module: TaskModule | undefined): Promise<ThreadReply> {
    const begunAt = sharedNow();
    let isOverdue = false;
    const check = (): void => {
      const phase = module === undefined ? 'start' : this.loadingModule === undefined ? 'idle' : 'import';
      const limit = Hang.limitOf(phase, this.owner.hangTimeoutOf(module));
      // Only the second check ends the thread, so a reply that arrived while the main thread was blocked is read first.
      if (isOverdue) return this.fail(new Hang(phase, limit));
      isOverdue = sharedNow() - begunAt >= limit;
      this.loadTimer = setTimeout(check, LOAD_CHECK).unref();
    };
    this.loadTimer = setTimeout(check, LOAD_CHECK).unref();
    try {
      return await this.piscina!.run(request);
    } finally {
      clearTimeout(this.loadTimer);
    }
  }

  /** Waits for the end of the batch. piscina keeps the process alive meanwhile, because its request is still open. */
  private watch(): void {
    if (this.isPolling) return;
    if (this.pollUntil > 0 && sharedNow() > this.pollUntil) this.endPolling(false);
    if (this.pollUntil > 0) {
      this.isPolling = true;
      setImmediate(this.onPoll);
    } else if (!this.isWaiting) {
      this.isWaiting = true;
      void this.handoff.whenNotified().then(this.onNotified);
    }
  }

  private endPolling(hasSucceeded: boolean): void {
    this.pollUntil = 0;
    this.polling.onEnded(hasSucceeded);
  }

  private readonly onPoll = (): void => {
    this.isPolling = false;
    this.check();
  };

  private readonly onNotified = (): void => {
    this.isWaiting = false;
    this.check();
  };

  private readonly onReply = (result: ThreadReply): void => {
    if (result === undefined) return this.check();
    countReceived(postedBytes(result));
    if (!this.isEnded) this.finish(result);
  };

  private check(): void {
    if (!this.isRunning || this.isEnded) return;
    if (this.handoff.isDone) this.finish(undefined);
    else this.watch();
  }

  private finish(result: WorkBytes | undefined): void {
    const { claimed } = this.memory;
    this.isRunning = false;
    this.idleSince = claimed === 0 ? sharedNow() : this.memory.endOf(claimed - 1);
    if (this.pollUntil > 0) this.endPolling(true);
    this.owner.onBatchDone(this, result);
  }
}

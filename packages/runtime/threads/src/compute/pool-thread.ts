/**
 * One thread of the pool, as the main thread sees it.
 *
 * Each thread has a piscina instance of its own, with `minThreads: 0`. An instance with several threads gives tasks to
 * threads that are still starting, cannot take one thread out of service, and refills itself after `destroy()`.
 */

import { clearTimeout, setTimeout } from 'node:timers';
import type { ResourceLimits } from 'node:worker_threads';
import type { Milliseconds, WorkBytes } from '@troupe/actors';
import type { Piscina } from 'piscina';
import { keepGenericWrappers } from '../runtime/generic-wrappers.ts';
import { isCommonJs } from '../runtime/import-module.ts';
import type { LateErrorReport } from './late-errors.ts';
import { Hang } from './pool-errors.ts';
import { sharedNow } from './shared-clock.ts';
import type { TaskModule } from './task-queue.ts';
import { type ChannelOwner, ThreadChannel } from './thread-channel.ts';
import type { ThreadReply, ThreadRequest } from './thread-request.ts';
import { CLOSED, PAUSED } from './thread-state.ts';

const ENTRY = isCommonJs
  ? new URL('./compute-task.ts', import.meta.url)
  : new URL('./compute-worker.ts', import.meta.url);
/** How often a long start or import is checked. It also lets the thread's own limit on an import expire first. */
const LOAD_CHECK: Milliseconds = 1_000;

/** What a thread needs from its pool, and reports to it. Nothing is reported after `onEnded`. */
export interface ThreadOwner extends ChannelOwner<PoolThread> {
  readonly resourceLimits: ResourceLimits | undefined;
  /** Returns the `hangTimeout` that applies to the import of a module, or to the start of a thread. */
  hangTimeoutOf(module: TaskModule | undefined): Milliseconds;
  onStarted(thread: PoolThread): void;
  /** @param failure The encoded error, if the import has failed. */
  onImported(thread: PoolThread, module: TaskModule, failure: WorkBytes | undefined): void;
  onLateError(thread: PoolThread, report: LateErrorReport): void;
  /**
   * @param ticket The task that the thread has claimed last, or was about to claim.
   * @param failure Undefined if the pool had no further use for the thread.
   */
  onEnded(thread: PoolThread, ticket: number, failure: { readonly cause: unknown } | undefined): void;
}

export class PoolThread {
  readonly id: number;
  readonly channel: ThreadChannel<PoolThread>;
  readonly createdAt: Milliseconds = sharedNow();
  readonly modules: Set<TaskModule> = new Set();
  /** Node.js remembers a failed import for the life of its thread. */
  readonly failedModules: Set<TaskModule> = new Set();
  /** The module that the thread is importing, or will import once it has started. */
  importing: TaskModule | undefined = undefined;
  importRequestedAt: Milliseconds = 0;
  isStarted = false;
  hasRunTask = false;
  isEnded = false;
  /** Whether work that a task has left running keeps the thread from taking tasks. */
  isBlocked = false;
  idleSince: Milliseconds = this.createdAt;
  /** An uncaught error may have damaged the thread's state. The thread ends after its current work. */
  lateError: Error | undefined = undefined;
  /** Resolves when the operating system's thread is gone. */
  exited: Promise<unknown> = Promise.resolve();
  private readonly owner: ThreadOwner;
  private piscina: Piscina<ThreadRequest, ThreadReply> | undefined = undefined;
  private loadTimer: NodeJS.Timeout | undefined = undefined;

  constructor(id: number, owner: ThreadOwner) {
    this.id = id;
    this.owner = owner;
    this.channel = new ThreadChannel<PoolThread>(this, owner);
  }

  /** Whether the thread has no task and no import. It may claim a task at any time, unless it is paused. */
  get isFree(): boolean {
    return this.channel.state.ticket === this.channel.lastTicket && !this.isBlocked;
  }

  /** Whether the thread is looking for a module's tasks, or will when it has finished its task or is woken. */
  serves(module: TaskModule): boolean {
    return this.importing === undefined && !this.isBlocked && this.modules.has(module);
  }

  /** The module whose import has begun and not ended. */
  get loadingModule(): TaskModule | undefined {
    return this.channel.state.importsTaken > this.modules.size + this.failedModules.size ? this.importing : undefined;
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
        recordTiming: false,
        // With atomics, a thread blocks until piscina's next request, and could not run tasks.
        atomics: 'disabled',
        ...(resourceLimits && { resourceLimits }),
      }));
      piscina.on('error', this.fail);
      piscina.on('message', (message) => {
        // A task may post other messages.
        if (message?.troupeLateError && !this.isEnded) this.owner.onLateError(this, message);
      });
      const started = this.load({ op: 'start', id: this.id, ...this.channel.setup }, undefined);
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

  /** @returns false if the thread has claimed a task in the meantime */
  importModule(module: TaskModule): boolean {
    if (!this.channel.state.replaceTicket(this.channel.lastTicket, PAUSED)) return false;
    this.importing = module;
    this.importRequestedAt = sharedNow();
    if (this.isStarted) this.sendImport(module);
    return true;
  }

  /** Terminates the thread because of an error or a time limit. */
  readonly fail = (cause: unknown): void => this.end({ cause });

  /** Terminates the thread, whatever it is doing. */
  end(failure?: { readonly cause: unknown }): void {
    while (!this.isEnded) this.endAt(this.channel.state.ticket, failure);
  }

  /** Terminates the thread, unless it has a task or an import. @returns whether it did */
  endIfFree(failure?: { readonly cause: unknown }): boolean {
    return this.endAt(this.channel.lastTicket, failure);
  }

  /** Terminates the thread, unless it has gone on to another task than that with `ticket`. @returns whether it did */
  endAt(ticket: number, failure?: { readonly cause: unknown }): boolean {
    if (this.isEnded || !this.channel.state.replaceTicket(ticket, CLOSED)) return false;
    this.isEnded = true;
    clearTimeout(this.loadTimer);
    this.channel.close();
    void this.piscina?.destroy();
    this.owner.onEnded(this, ticket, failure);
    return true;
  }

  private sendImport(module: TaskModule): void {
    const { url, ring, inputs, functions } = module;
    const setup = { url, tasks: ring.memory, announcements: inputs.memory, functions: [...functions.values()] };
    this.load({ op: 'import', ...setup }, module).then((failure) => {
      if (this.lateError !== undefined) this.fail(this.lateError);
      if (this.isEnded) return;
      this.importing = undefined;
      this.idleSince = sharedNow();
      (failure === undefined ? this.modules : this.failedModules).add(module);
      this.channel.state.replaceTicket(PAUSED, this.channel.lastTicket);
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
      // piscina takes an array, but infers its type from the overload of `postMessage` that takes options.
      const transferList = (request.op === 'start' ? [request.port] : []) as never;
      return await this.piscina!.run(request, { transferList });
    } finally {
      clearTimeout(this.loadTimer);
    }
  }
}

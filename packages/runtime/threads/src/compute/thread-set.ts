/**
 * Starts and stops the threads of the pool. It keeps the minimum, stops threads beyond it that are idle, and pauses
 * between attempts while new threads keep failing.
 */

import { clearTimeout, setTimeout } from 'node:timers';
import { setImmediate } from 'node:timers/promises';
import type { Milliseconds } from '@troupe/actors';
import type PQueue from 'p-queue';
import type { Piscina } from 'piscina';
import { Backoff, PAUSE_MAX } from './backoff.ts';
import type { PoolSettings } from './pool-options.ts';
import { PoolThread, type ThreadOwner } from './pool-thread.ts';
import { sharedNow } from './shared-clock.ts';

/** How long a thread may be idle before it is stopped. */
const IDLE: Milliseconds = 10_000;
/** How long `close` waits for terminated threads. A native call cannot be interrupted, and may never return. */
const EXIT_TIMEOUT: Milliseconds = 10_000;

export type LoadPiscina = () => Promise<{ readonly Piscina: typeof Piscina }>;

export class ThreadSet {
  /** Oldest first. */
  readonly all: PoolThread[] = [];
  /** Counts the threads that have failed before they ran a task. */
  readonly starts: Backoff = new Backoff();
  firstStartedAt: Milliseconds | undefined = undefined;
  private readonly settings: PoolSettings;
  private readonly owner: ThreadOwner;
  private readonly cores: number;
  private readonly loadPiscina: LoadPiscina;
  private readonly exiting = new Set<Promise<unknown>>();
  /** Starts no more threads concurrently than there are CPU cores, so that each starts within its time limit. */
  private starting: PQueue | undefined = undefined;
  private idleTimer: NodeJS.Timeout | undefined = undefined;
  private lastId = 0;

  constructor(settings: PoolSettings, cores: number, owner: ThreadOwner, loadPiscina: LoadPiscina) {
    this.loadPiscina = loadPiscina;
    this.settings = settings;
    this.cores = cores;
    this.owner = owner;
  }

  /** Without `threadsMin`, one thread stays once a task has needed it. */
  get min(): number {
    return this.settings.threadsMin ?? (this.firstStartedAt === undefined ? 0 : 1);
  }

  add(): PoolThread {
    const thread = new PoolThread(++this.lastId, this.owner);
    this.firstStartedAt ??= thread.createdAt;
    this.all.push(thread);
    this.assignCores();
    this.start(thread).catch(thread.fail);
    if (this.all.length > this.min) this.idleTimer ??= setTimeout(this.stopIdle, IDLE).unref();
    return thread;
  }

  /** Forgets a thread that has ended. */
  remove(thread: PoolThread, hasFailed: boolean): void {
    this.all.splice(this.all.indexOf(thread), 1);
    this.assignCores();
    const { exited, createdAt } = thread;
    this.exiting.add(exited);
    void exited.then(() => this.exiting.delete(exited));
    const now = sharedNow();
    if (thread.hasRunTask || (thread.isStarted && now - createdAt > PAUSE_MAX)) return;
    if (hasFailed) this.starts.onFailed(createdAt, now);
  }

  /** Terminates all threads. @returns the number of threads that have not exited in time */
  async close(): Promise<number> {
    clearTimeout(this.idleTimer);
    for (const thread of [...this.all]) thread.end();
    if (this.exiting.size === 0) return 0;
    const late = Promise.withResolvers<void>();
    const timer = setTimeout(late.resolve, EXIT_TIMEOUT);
    await Promise.race([Promise.all(this.exiting), late.promise]);
    clearTimeout(timer);
    return this.exiting.size;
  }

  /** The oldest threads are woken first, so they may poll. One CPU core is left for the main thread. */
  private assignCores(): void {
    for (const [index, { channel }] of this.all.entries()) channel.state.mayPoll = index < this.cores - 1;
  }

  /** A program without tasks does not pay for the imports. */
  private async start(thread: PoolThread): Promise<void> {
    // Leave the handler that submitted the task, or the imports would count as a slow message.
    await setImmediate();
    const [{ Piscina: Pool }, { default: Starts }] = await Promise.all([this.loadPiscina(), import('p-queue')]);
    await (this.starting ??= new Starts({ concurrency: Math.max(2, this.cores) })).add(() => thread.start(Pool));
  }

  private readonly stopIdle = (): void => {
    const now = sharedNow();
    let wait = IDLE;
    for (const thread of this.all.toReversed()) {
      if (this.all.length <= this.min || !thread.isFree || !thread.isStarted) continue;
      const left = thread.idleSince + IDLE - now;
      if (left > 0) wait = Math.min(wait, left);
      else thread.endIfFree();
    }
    this.idleTimer = this.all.length > this.min ? setTimeout(this.stopIdle, wait).unref() : undefined;
  };
}

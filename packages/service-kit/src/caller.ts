/**
 * Decides which handler, step or job a call belongs to.
 *
 * Limiters, pools and event emitters run one handler's callback in the async context of another. The async context is
 * therefore the last resort, after the `ctx` that the ref or handle came from, and after the call's signal.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { BareKernel } from '@troupe/actors/host';

const context = new AsyncLocalStorage<Caller>();
const bySignal = new WeakMap<AbortSignal, Caller>();

/** The callers of one node. */
class NodeCallers {
  running = 0;
  /** A logical clock that orders their starts and ends. */
  time = 0;
}

/** One run of the application's code. */
export class Caller {
  /** Whether the code threw, or its changes could not be committed. */
  hasFailed = false;
  private readonly node: NodeCallers;
  private readonly startedAt: number;
  /** 0 until the event has happened. */
  private abandonedAt = 0;
  private endedAt = 0;
  /** The number of calls of `run` on the stack. */
  private depth = 0;
  private controller: AbortController | undefined = undefined;
  private listeners: Set<() => void> | undefined = undefined;

  constructor(kernel: Pick<BareKernel, 'use'>) {
    this.node = kernel.use(NodeCallers);
    this.node.running++;
    this.startedAt = this.node.time;
  }

  /**
   * Returns the caller of a call, if it has one.
   *
   * @param owner The caller whose `ctx` made the ref. After it has succeeded, the ref is like any other.
   */
  static of(signal?: AbortSignal, owner?: Caller): Caller | undefined {
    if (owner?.isRunning) return owner;
    const named = signal === undefined ? undefined : bySignal.get(signal);
    const ambient = context.getStore();
    const guess = named?.isRunning ? named : ambient?.isInherited ? undefined : ambient;
    if (owner === undefined || !(owner.isAbandoned || owner.hasFailed)) return guess;
    // Code that started after the owner had ended has found the ref in a cache.
    return guess?.startedAfter(owner.endedAt) ? guess : owner;
  }

  /** The caller of a request through a handle that this one has attached. Later handlers often keep using a handle. */
  get handleUser(): Caller | undefined {
    if (this.isRunning) return this;
    const guess = Caller.of();
    return this.isAbandoned && !guess?.startedAfter(this.abandonedAt) ? this : guess;
  }

  get isRunning(): boolean {
    return this.endedAt === 0 && this.abandonedAt === 0;
  }

  /** Whether the code was given up, although it may still be executing. */
  get isAbandoned(): boolean {
    return this.abandonedAt !== 0;
  }

  get signal(): AbortSignal {
    if (this.controller === undefined) bySignal.set((this.controller = new AbortController()).signal, this);
    return this.controller.signal;
  }

  /** Calls `code` in this caller's async context. */
  run<R>(code: () => R): R {
    this.depth++;
    try {
      return context.run(this, code);
    } finally {
      this.depth--;
    }
  }

  /** Records that the code has returned, or that its promise has settled. */
  end(): void {
    if (this.isRunning) this.node.running--;
    this.endedAt ||= ++this.node.time;
  }

  abort(reason: unknown): void {
    if (!this.signal.aborted) this.run(() => this.controller?.abort(reason));
  }

  /** Gives the code up, and aborts its signal. */
  abandon(reason: unknown): void {
    this.revoke();
    this.abort(reason);
  }

  /** Like `abandon`, but the code's own I/O may finish. */
  revoke(): void {
    if (this.isRunning) this.node.running--;
    this.abandonedAt ||= ++this.node.time;
    for (const listener of this.listeners ?? []) listener();
    this.listeners = undefined;
  }

  /** Calls `listener` if the code is abandoned later. @returns a function that removes the listener */
  onAbandoned(listener: () => void): () => void {
    (this.listeners ??= new Set()).add(listener);
    return () => void this.listeners?.delete(listener);
  }

  /**
   * Whether code in this async context probably belongs to another caller. A busy limiter passes a context from task to
   * task without end, so an abandoned handler would otherwise block all later ones.
   */
  private get isInherited(): boolean {
    return this.isAbandoned && this.endedAt !== 0 && this.depth === 0 && this.node.running > 0;
  }

  private startedAfter(time: number): boolean {
    return time !== 0 && this.startedAt >= time;
  }
}

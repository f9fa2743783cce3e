/**
 * Decides which handler, step or job a call belongs to.
 *
 * Limiters, pools and event emitters run one handler's callback in the async context of another. The async context is
 * therefore the last resort, after the `ctx` that the ref or handle came from, and after the call's signal.
 *
 * A program may also cache a ref for other handlers. In both cases, one handler's ref is used in another's async context.
 * The ref's owner wins unless there is evidence of a cache.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import type { BareKernel } from '@troupe/actors/host';

const context = new AsyncLocalStorage<Caller>();
const bySignal = new WeakMap<AbortSignal, Caller>();
/** A run remembers its tells through this many refs, and ignores further ones. */
const USED_REFS_MAX = 16;

/** The callers of one node. */
class NodeCallers {
  running = 0;
  /** A logical clock that orders their starts and ends. */
  time = 0;
  /** The handlers that have made a ref in some run. */
  readonly refMakers = new WeakSet<object>();
  /** The handlers whose refs have been used after the run that made them. */
  readonly refCachers = new WeakSet<object>();
}

/** One run of the application's code. */
export class Caller {
  /** Whether the code threw, or its changes could not be committed. */
  hasFailed = false;
  /** The definition of the code, if it is a handler of an entity. */
  handler: object | undefined = undefined;
  private readonly node: NodeCallers;
  private readonly startedAt: number;
  /** 0 until the event has happened. */
  private abandonedAt = 0;
  private endedAt = 0;
  private lastRefAt = 0;
  private refCount = 0;
  /** Whether this is the first run of its handler to make a ref, and so the run that would fill a cache. */
  private isFirstRefMaker = false;
  /** The refs of this run through which it has sent a tell in its own async context. */
  private usedRefs: object[] | undefined = undefined;
  /** The number of calls of `run` on the stack. */
  private depth = 0;
  private controller: AbortController | undefined = undefined;
  private aborted: { readonly reason: unknown } | undefined = undefined;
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
    const named = signal === undefined ? undefined : bySignal.get(signal);
    const ambient = context.getStore();
    const guess = named?.isRunning ? named : ambient?.isInherited ? undefined : ambient;
    if (owner === undefined) return guess;
    if (owner.isRunning) return guess !== undefined && owner.lendsRefTo(guess) ? guess : owner;
    if (!(owner.isAbandoned || owner.hasFailed)) return guess;
    if (guess === undefined)
      return ambient === undefined && owner.endedAt !== 0 && owner.mayHaveCachedRef ? undefined : owner;
    // Code that started after the owner had ended has found the ref in a cache. An abandoned owner may never end.
    if (guess.startedAfter(owner.endedAt)) return guess;
    const isCached = guess.lacksRefsOf(owner) || (guess.depth > 0 && owner.mayHaveCachedRef);
    return isCached && guess.startedAfter(owner.abandonedAt) ? guess : owner;
  }

  /** Records that the code has got a ref from its `ctx`. */
  onRefMade(): void {
    const { handler, node } = this;
    this.lastRefAt = ++node.time;
    if (this.refCount++ > 0 || handler === undefined || node.refMakers.has(handler)) return;
    node.refMakers.add(handler);
    this.isFirstRefMaker = true;
  }

  /** Records a tell through a ref that this run has made. */
  onTell(ref: object): void {
    const sender = context.getStore();
    if (sender === this) {
      const used = (this.usedRefs ??= []);
      if (used.length < USED_REFS_MAX && !used.includes(ref)) used.push(ref);
    } else if (this.handler !== undefined && !this.hasFailed && !this.isAbandoned && sender?.startedAfter(this.endedAt))
      this.node.refCachers.add(this.handler);
  }

  /** Whether there is evidence that `possibleBorrower` took the ref from a cache. Code that fills a cache also uses it. */
  hasCached(ref: object, borrower: Caller): boolean {
    if (this.handler !== undefined && this.node.refCachers.has(this.handler)) return true;
    return (this.isFirstRefMaker || borrower.handler === this.handler) && this.usedRefs?.includes(ref) === true;
  }

  /** Whether the code made refs before it ended or was abandoned, and has shown no sign of continuing since. */
  get mayHaveCachedRef(): boolean {
    return this.refCount > 0 && this.lastRefAt < (this.abandonedAt || this.endedAt);
  }

  /** The running handler that may have found this one's ref in a cache, if a call through it is in that one's context. */
  get possibleBorrower(): Caller | undefined {
    const other = context.getStore();
    return other !== this && other?.handler !== undefined && other.isRunning && other.lacksRefsOf(this)
      ? other
      : undefined;
  }

  /** The caller of a request through a handle that this one has attached. Later handlers often keep using a handle. */
  get handleUser(): Caller | undefined {
    if (this.isRunning) return this;
    const guess = Caller.of();
    if (context.getStore() === undefined) return undefined;
    return this.isAbandoned && !guess?.startedAfter(this.abandonedAt) ? this : guess;
  }

  get isRunning(): boolean {
    return this.endedAt === 0 && this.abandonedAt === 0;
  }

  /** Whether the code was given up, although it may still be executing. */
  get isAbandoned(): boolean {
    return this.abandonedAt !== 0;
  }

  /** Whether `signal` has aborted. Unlike that getter, it creates no signal, which is slow. */
  get isAborted(): boolean {
    return this.aborted !== undefined;
  }

  get signal(): AbortSignal {
    if (this.controller !== undefined) return this.controller.signal;
    bySignal.set((this.controller = new AbortController()).signal, this);
    if (this.aborted !== undefined) this.controller.abort(this.aborted.reason);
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
    if (this.aborted !== undefined) return;
    this.aborted = { reason };
    if (this.controller !== undefined) this.run(() => this.controller?.abort(reason));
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

  /** Whether a later run of the same handler uses this run's ref instead of making its own. */
  private lendsRefTo(other: Caller): boolean {
    if (this.handler === undefined || other.handler !== this.handler || !other.isRunning) return false;
    return (this.isFirstRefMaker || other.depth > 0) && other.lacksRefsOf(this);
  }

  /** Whether the owner's refs existed before this code started, and this code has made none. */
  private lacksRefsOf(owner: Caller): boolean {
    return this.startedAfter(owner.lastRefAt) && this.refCount === 0;
  }

  private startedAfter(time: number): boolean {
    return time !== 0 && this.startedAt >= time;
  }
}

/**
 * How the earlier defaults infer which handler a call belongs to. Release 0.2 follows the async context.
 *
 * In release 0.3, a ref that is used in another handler's async context may be cached, or a limiter may be running its
 * owner's callback. The ref's owner wins unless there is evidence of a cache.
 */

import type { BareKernel } from '@troupe/actors/host';
import { Defaults } from '@troupe/actors/internal';
import type { Caller } from '../caller.ts';

/** A run remembers its tells through this many refs, and ignores further ones. */
const USED_REFS_MAX = 16;

/** The callers of one node. */
export class NodeHistory {
  running = 0;
  /** A logical clock that orders their starts and ends. */
  time = 0;
  /** The handlers that have made a ref in some run. */
  readonly refMakers = new WeakSet<object>();
  /** The handlers whose refs have been used after the run that made them. */
  readonly refCachers = new WeakSet<object>();
  readonly rule: 'async context' | 'inferred' | 'named';

  constructor(kernel: Pick<BareKernel, 'use'>) {
    this.rule = kernel.use(Defaults).get('tellOwner');
  }

  begin(run: Caller): CallerHistory | undefined {
    return this.rule === 'named' ? undefined : new CallerHistory(this, run);
  }

  /** Chooses among the owner of a ref, the owner of a signal, and the caller in the async context. */
  callerOf(owner: Caller | undefined, named: Caller | undefined, ambient: Caller | undefined): Caller | undefined {
    if (this.rule === 'async context') return ambient;
    const guess = named ?? (ambient?.legacy?.isInherited ? undefined : ambient);
    return owner?.legacy?.keepsCall(guess?.legacy, ambient !== undefined) ? owner : guess;
  }
}

/** When one caller ran, and how it used its refs. */
export class CallerHistory {
  readonly node: NodeHistory;
  private readonly run: Caller;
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

  constructor(node: NodeHistory, run: Caller) {
    this.node = node;
    this.run = run;
    this.startedAt = node.time;
    node.running++;
  }

  onEnded(): void {
    if (this.run.isRunning) this.node.running--;
    this.endedAt ||= ++this.node.time;
  }

  onAbandoned(): void {
    if (this.run.isRunning) this.node.running--;
    this.abandonedAt ||= ++this.node.time;
  }

  /** Records that the code has got a ref from its `ctx`. */
  onRefMade(): void {
    const { node } = this;
    const { handler } = this.run;
    this.lastRefAt = ++node.time;
    if (this.refCount++ > 0 || handler === undefined || node.refMakers.has(handler)) return;
    node.refMakers.add(handler);
    this.isFirstRefMaker = true;
  }

  /** Records a tell through a ref that this run has made. */
  onTell(ref: object, ambient: Caller | undefined): void {
    const { handler, hasFailed, isAbandoned } = this.run;
    if (ambient === this.run) {
      const used = (this.usedRefs ??= []);
      if (used.length < USED_REFS_MAX && !used.includes(ref)) used.push(ref);
    } else if (handler !== undefined && !hasFailed && !isAbandoned && ambient?.legacy?.startedAfter(this.endedAt))
      this.node.refCachers.add(handler);
  }

  /** Whether a call through this run's ref belongs to this run, and not to `guess`. */
  keepsCall(guess: CallerHistory | undefined, hasContext: boolean): boolean {
    const { isRunning, isAbandoned, hasFailed } = this.run;
    if (isRunning) return guess === undefined || !this.lendsRefTo(guess);
    if (!(isAbandoned || hasFailed)) return false;
    if (guess === undefined) return hasContext || this.endedAt === 0 || !this.mayHaveCachedRef;
    // Code that started after the owner had ended has found the ref in a cache. An abandoned owner may never end.
    if (guess.startedAfter(this.endedAt)) return false;
    const isCached = guess.lacksRefsOf(this) || (guess.run.depth > 0 && this.mayHaveCachedRef);
    return !(isCached && guess.startedAfter(this.abandonedAt));
  }

  /** Whether `other` is a running handler that may have found this run's ref in a cache. */
  mayLendTo(other: Caller): boolean {
    return (
      other !== this.run && other.handler !== undefined && other.isRunning && other.legacy?.lacksRefsOf(this) === true
    );
  }

  /** Whether there is evidence that `borrower` took the ref from a cache. Code that fills a cache also uses it. */
  hasCached(ref: object, borrower: Caller): boolean {
    const { handler } = this.run;
    if (handler !== undefined && this.node.refCachers.has(handler)) return true;
    return (this.isFirstRefMaker || borrower.handler === handler) && this.usedRefs?.includes(ref) === true;
  }

  /** Whether the code made refs before it ended or was abandoned, and has shown no sign of continuing since. */
  get mayHaveCachedRef(): boolean {
    return this.refCount > 0 && this.lastRefAt < (this.abandonedAt || this.endedAt);
  }

  /** Returns the caller of a request through a handle that this run has attached. */
  handleUser(ambient: Caller | undefined): Caller | undefined {
    const { node, run } = this;
    if (node.rule === 'async context') return ambient;
    if (run.isRunning) return run;
    if (ambient === undefined) return undefined;
    const guess = node.callerOf(undefined, undefined, ambient);
    return run.isAbandoned && !guess?.legacy?.startedAfter(this.abandonedAt) ? run : guess;
  }

  /**
   * Whether code in this async context probably belongs to another caller. A busy limiter passes a context from task to
   * task without end, so an abandoned handler would otherwise block all later ones.
   */
  get isInherited(): boolean {
    return this.run.isAbandoned && this.endedAt !== 0 && this.run.depth === 0 && this.node.running > 0;
  }

  /** Whether a later run of the same handler uses this run's ref instead of making its own. */
  private lendsRefTo(other: CallerHistory): boolean {
    const { handler, isRunning, depth } = other.run;
    if (handler === undefined || handler !== this.run.handler || !isRunning) return false;
    return (this.isFirstRefMaker || depth > 0) && other.lacksRefsOf(this);
  }

  /** Whether the owner's refs existed before this code started, and this code has made none. */
  private lacksRefsOf(owner: CallerHistory): boolean {
    return this.startedAfter(owner.lastRefAt) && this.refCount === 0;
  }

  private startedAfter(time: number): boolean {
    return time !== 0 && this.startedAt >= time;
  }
}

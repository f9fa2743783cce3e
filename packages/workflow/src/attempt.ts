/** One attempt of a step or a compensation. It runs as background work of its run, and reports its end with an ask. */

import type { BareKernel } from '@troupe/actors/host';
import { clusterSupports } from '@troupe/actors/internal';
import type { BackgroundContext } from '@troupe/entity';
import { isStopping } from '@troupe/entity/extension';
import { isTroupeError } from '@troupe/protocol';
import { JITTER_STEPS, RECOVERY_TIMING, type RetryPolicy, retryDelay, timeoutLeft } from '@troupe/protocol/internal';
import { storeError } from './errors.ts';
import type { StepContext } from './flow.ts';
import { encode, encodeThrown } from './limits.ts';
import { type AttemptReport, type Pending, runRef, typeOf } from './run-state.ts';
import { WorkflowNode } from './workflow-node.ts';

/** An ask of an attempt ends only with its activation. */
const UNLIMITED = { timeout: Infinity } as const;

export interface AttemptPlan {
  readonly kernel: BareKernel;
  readonly workflow: string;
  /** The start time of the run. It distinguishes runs that reuse an id. */
  readonly runStartedAt: number;
  readonly policy: RetryPolicy;
  readonly run: (context: StepContext) => unknown;
}

/** The attempts of one run by index. They share one ask at a time, whose handler takes all their reports. */
export class Attempts extends Map<number, Attempt> {
  asking: Promise<void> | undefined = undefined;
}

export class Attempt {
  /** Set when the user's function has ended. The attempt can then no longer time out. */
  isDone = false;
  /** How it ended, until a handler takes that. */
  report: AttemptReport | undefined = undefined;
  /** Whether it has been logged as slow. */
  isLogged = false;
  readonly policy: RetryPolicy;
  private readonly plan: AttemptPlan;
  private readonly pending: Readonly<Pending>;
  /** The part of the timeout that was used before this activation. */
  private readonly spentBefore: number;
  private startedAt: number | undefined = undefined;

  constructor(plan: AttemptPlan, pending: Pending) {
    this.plan = plan;
    this.policy = plan.policy;
    this.pending = { ...pending };
    this.spentBefore = pending.progress?.spent ?? 0;
  }

  /** How long the user's function has been running, by the monotonic clock. */
  get elapsed(): number {
    return this.startedAt === undefined ? 0 : this.plan.kernel.timers.now() - this.startedAt;
  }

  get spent(): number {
    return Math.round(this.spentBefore + this.elapsed);
  }

  get timeLeft(): number {
    return this.isDone ? Infinity : timeoutLeft(this.policy, this.spentBefore, RECOVERY_TIMING) - this.elapsed;
  }

  /** Describes a failure, and decides whether it is retried. */
  failure(error: unknown, random: number): AttemptReport {
    const { index, failures, name } = this.pending;
    const isRejected = isTroupeError(error, 'TROUPE_SAGA_STEP_REJECTED');
    const isFinal = isRejected || failures + 1 >= this.policy.attempts;
    const retryIn = isFinal ? undefined : retryDelay(this.policy, failures + 1, Math.floor(random * JITTER_STEPS));
    return { index, failures, error: storeError(error, name), retryIn, isRejected };
  }

  async perform(task: BackgroundContext, shared: Attempts): Promise<void> {
    const { kernel, workflow, runStartedAt } = this.plan;
    const { index, failures, progress, isHeld } = this.pending;
    const node = kernel.use(WorkflowNode);
    const { ask } = runRef(kernel, workflow, task.key);
    const id = `${workflow}/${runStartedAt}/${index}/${failures}/${task.key}`;
    const asSuspect = async (isAlone: boolean): Promise<AttemptReport> => {
      await ask.admit({ index, isAlone }, UNLIMITED);
      return await this.call(task);
    };
    const report =
      node.unsavedResult(id) ??
      (await (isHeld ? node.runSuspect(progress?.crashes ?? 0, task.signal, asSuspect) : this.call(task)));
    this.isDone = true;
    if (report.error === undefined) node.keepResult(id, report);
    else if (!report.isRejected && isStopping(task, 'workflow'))
      // The stop may have caused the failure. The attempt stays in flight, and is repeated after the stop.
      return await new Promise((resolve) => task.signal.addEventListener('abort', () => resolve()));
    this.report = report;
    while (shared.asking !== undefined && this.report !== undefined) await shared.asking;
    task.signal.throwIfAborted();
    if (this.report !== undefined)
      await (shared.asking = ask.report(report, UNLIMITED).finally(() => (shared.asking = undefined)));
    node.keepResult(id);
  }

  private async call(task: BackgroundContext): Promise<AttemptReport> {
    const { kernel, workflow, run } = this.plan;
    const { index, failures, name, kind } = this.pending;
    const key = `${typeOf(workflow)}/${escapePart(task.key)}/${escapePart(name)}`;
    let result: unknown;
    this.startedAt = kernel.timers.now();
    try {
      task.signal.throwIfAborted();
      result = await run({ key, attempt: failures + 1, signal: task.signal, ctx: task });
    } catch (error) {
      const report = this.failure(error, task.random());
      // A process of 0.2 would replay the run without the error's fields, and could take another branch.
      const isKept = report.retryIn === undefined && clusterSupports(kernel, '0.3');
      return isKept ? { ...report, thrown: encodeThrown(error) } : report;
    }
    try {
      return { index, failures, value: encode(`the result of '${name}'`, kind === 'step' ? result : undefined) };
    } catch (error) {
      // The step has taken effect, so it is not repeated.
      return { index, failures, error: storeError(error, name) };
    }
  }
}

/** Keeps the keys of the run `a/b` with the step `c` and of the run `a` with the step `b/c` apart. */
const escapePart = (part: string): string => part.replace(/[%/]/g, encodeURIComponent);

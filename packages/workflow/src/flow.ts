/** The types that a workflow's function is written against. */

import type { BackgroundContext } from '@troupe/entity';
import type { RetryOptions } from '@troupe/service-kit/internal';

/** A workflow definition, as returned by `defineWorkflow`. */
export interface Workflow<Input, Output> {
  /** The name under which its runs are stored. */
  readonly name: string;
  /** The URL of the module that contains the definition. */
  readonly url: string;
  /** The function. It is called again, from its start, whenever a run is replayed. */
  readonly run: (flow: Flow, input: Input) => Promise<Output>;
}

/** A workflow with any input and output. */
// biome-ignore lint/suspicious/noExplicitAny: any input
export type AnyWorkflow = Workflow<any, unknown>;

/** The argument of a step's function. */
export interface StepContext {
  /** The idempotency key. It is the same in every attempt of the step and of its compensation. */
  readonly key: string;
  /** One more than the number of failed attempts. */
  readonly attempt: number;
  /** Aborts when the attempt times out, when the run is cancelled or ends, and when it moves or stops. */
  readonly signal: AbortSignal;
  /** Gives access to entities, resources, the log and the clock. Pass it to `attach` to use a service. */
  readonly ctx: Omit<BackgroundContext, 'items' | 'emit'>;
}

/** The argument of a compensation. */
export interface CompensationContext<Result> extends StepContext {
  /** The result of the step, or undefined if it failed or was interrupted. */
  readonly result: Result | undefined;
}

/** The options that undo a step or a child workflow. */
export interface UndoOptions<Result> {
  /** Undoes the work if the run fails or is cancelled. Compensations run one at a time, latest step first. */
  readonly compensate?: (context: CompensationContext<Result>) => unknown;
  /** The retries of the compensation. The run is parked when they are used up. @default { attempts: 10 } */
  readonly compensationRetry?: RetryOptions;
}

/** Options of `flow.step`. */
export interface StepOptions<Result> extends UndoOptions<Result> {
  /** How long one attempt of the step or of its compensation may take, in milliseconds. It may be Infinity. @default 30000 */
  readonly timeout?: number;
  /** The retries of the step. @default { attempts: 3 } */
  readonly retry?: RetryOptions;
}

/** Options of `flow.child`. The compensation runs only for a child that has completed. */
export interface ChildOptions<Result> extends UndoOptions<Result> {
  /** The id of the child's run. @default the parent's id, a slash and the name */
  readonly id?: string;
}

/** Options of `flow.waitFor`. */
export interface WaitOptions {
  /** How long to wait, in milliseconds. @default Infinity */
  readonly timeout?: number;
}

/**
 * The durable operations of a run. The function must be deterministic: it awaits only these operations, and does its I/O
 * in steps. A wrong argument parks the run.
 */
export interface Flow {
  /** The id of the run. */
  readonly id: string;
  /**
   * Runs `action` until an attempt succeeds, and records its result. Start several steps before awaiting them to run them
   * in parallel.
   *
   * @param name Unique in the run, with at most 128 characters.
   * @throws (rejects) a copy of the last attempt's error, with its name, message, code and cause
   */
  step<Result>(
    name: string,
    action: (context: StepContext) => Result,
    options?: StepOptions<NoInfer<Awaited<Result>>>,
  ): Promise<Awaited<Result>>;
  /** Resolves after `delay` milliseconds, even if the process restarts in the meantime. */
  sleep(delay: number): Promise<void>;
  /**
   * Resolves with the oldest event of this name that the run has not received yet. A call that loses a race stays
   * pending, so await its promise again. Another call for that name would park the run.
   *
   * @throws (rejects) TROUPE_WORKFLOW_EVENT_TIMEOUT
   */
  waitFor<Payload = unknown>(name: string, options?: WaitOptions): Promise<Payload>;
  /**
   * Runs another workflow, and resolves with its output. The child is cancelled if the parent ends first.
   *
   * @param name Unique among the steps and children of the run.
   * @throws (rejects) TROUPE_WORKFLOW_FAILED, TROUPE_WORKFLOW_CANCELLED, TROUPE_WORKFLOW_TERMINATED, TROUPE_WORKFLOW_ID_CONFLICT
   */
  child<Input, Output>(
    name: string,
    workflow: Workflow<Input, Output>,
    input: NoInfer<Input>,
    options?: ChildOptions<NoInfer<Output>>,
  ): Promise<Output>;
  /** Returns the recorded time of the start, result or event that the function is reacting to, in milliseconds since the Unix epoch. */
  now(): number;
  /** Returns a recorded random number in [0, 1). */
  random(): number;
  /**
   * Marks a change of the code. It returns 0 to a run that passed this point before the marker existed, and otherwise the
   * `latest` of the code that first passed it.
   *
   * @param latest A positive integer. Raise it for another change at the same point. @default 1
   * @example
   * ```ts
   * if (flow.version('fraud check') >= 1) await flow.step('check', () => checkFraud(order));
   * ```
   */
  version(name: string, latest?: number): number;
}

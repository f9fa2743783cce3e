/**
 * One call of a workflow's function. It gives the function one input at a time, and waits until the function can make no
 * more progress. Races therefore end in a replay as they did the first time. It has no effects: it only reports the
 * function's commands, or compares them with the recorded ones.
 */

import { mustHaveOnly } from '@troupe/actors';
import { mustBeFunction } from '@troupe/actors/host';
import { assert } from '@troupe/protocol';
import type { RetryPolicy } from '@troupe/protocol/internal';
import { mustBeInteger } from '@troupe/service-kit';
import { retryPolicy } from '@troupe/service-kit/internal';
import { restoreThrown, storeError, workflowError } from './errors.ts';
import type { AnyWorkflow, ChildOptions, Flow, StepContext, StepOptions, UndoOptions } from './flow.ts';
import type { Command, Decisions, Input, RunError, Turn } from './history.ts';
import { encode, mustBeDuration, mustBeId, mustBeName } from './limits.ts';
import { RULES } from './rules.ts';

/** The parts of an operation that are not stored, and come from the current code. */
export interface Action {
  readonly run?: (context: StepContext) => unknown;
  readonly policy?: RetryPolicy;
  readonly compensate?: UndoOptions<unknown>['compensate'];
  readonly compensationPolicy?: RetryPolicy | undefined;
  /** The delay of a sleep, or the timeout of a wait. */
  readonly delay?: number;
  readonly childInput?: Uint8Array;
}

/** What an execution needs from its run. */
export interface Surroundings {
  readonly id: string;
  decode(bytes: Uint8Array): unknown;
  random(): number;
  /** Resolves after all promise callbacks have run. */
  nextTurn(): Promise<void>;
  /** @throws TROUPE_WORKFLOW_UNKNOWN */
  mustRun(workflow: AnyWorkflow): void;
}

interface Wait {
  readonly name: string;
  readonly index: number;
  /** Set until the function next awaits. After that, the wait may have lost a race, and would take an event unnoticed. */
  isNew: boolean;
}

const TIMEOUT_DEFAULT = 30_000;
const POLICY_DEFAULT = retryPolicy('retry', {}, TIMEOUT_DEFAULT, 3);
const UNDO_OPTIONS = ['compensate', 'compensationRetry'];
const STEP_OPTIONS = ['timeout', 'retry', ...UNDO_OPTIONS];
const ignore = (): void => {};

export class Execution {
  /** By index. */
  readonly actions: Action[] = [];
  /** The number of turns that the function has been given. */
  turns = 0;
  /** Set when the function has returned or thrown. */
  end: { readonly value: unknown } | { readonly error: unknown } | undefined = undefined;
  /** The reason to park the run. The function's later calls never settle. */
  problem: RunError | undefined = undefined;
  private readonly workflow: AnyWorkflow;
  private readonly surroundings: Surroundings;
  private readonly unsettled = new Map<number, PromiseWithResolvers<never>>();
  private readonly names = new Set<string>();
  private readonly versions = new Map<string, number>();
  /** The events that nothing has waited for, and the waits that have no event, oldest first. */
  private readonly events: { readonly name: string; readonly value: Uint8Array }[] = [];
  private waits: Wait[] = [];
  private turn: Turn | undefined = undefined;
  private decisions: Decisions = { commands: [] };
  private time = 0;

  constructor(workflow: AnyWorkflow, surroundings: Surroundings) {
    this.workflow = workflow;
    this.surroundings = surroundings;
  }

  /** Runs a turn, and returns its decisions. If the turn has recorded decisions, the function must repeat them. */
  async apply(turn: Turn): Promise<Decisions> {
    assert(this.turn === undefined, 'the function to get one input at a time');
    const decisions: Decisions = (this.decisions = { commands: [] });
    this.turn = turn;
    this.time = turn.at;
    this.turns++;
    this.deliver(turn.input);
    await this.surroundings.nextTurn();
    this.turn = undefined;
    const missing = turn.decisions?.commands[decisions.commands.length];
    if (missing !== undefined) this.mismatch(missing, this.end === undefined ? 'does not call it' : this.ending);
    else if (turn.decisions !== undefined && this.end !== undefined) this.mismatch(undefined, this.ending);
    else if (this.end === undefined && this.unsettled.size === 0) this.fail(awaitsOther());
    return decisions;
  }

  private get ending(): string {
    return this.end && 'error' in this.end ? `throws "${storeError(this.end.error).message}"` : 'returns';
  }

  private deliver(input: Input): void {
    const { decode } = this.surroundings;
    if (input.type === 'start')
      (async () => await this.workflow.run(this.flow(), decode(input.value)))().then(
        (value) => (this.end = { value }),
        (error: unknown) => (this.end = { error }),
      );
    else if (input.type === 'event') {
      const wait = this.waits.find(({ name }) => name === input.name);
      if (wait !== undefined) this.receive(wait.index, input.value);
      else if (RULES.keepsEarlyEvent()) this.events.push(input);
    } else if (input.type === 'outcome') this.settle(input.index, input.value, input.error, input.thrown);
  }

  private receive(index: number, value: Uint8Array): void {
    (this.decisions.received ??= []).push(index);
    this.settle(index, value, undefined);
  }

  private settle(index: number, value: Uint8Array | undefined, error: RunError | undefined, thrown?: Uint8Array): void {
    const promise = this.unsettled.get(index);
    this.unsettled.delete(index);
    if (this.waits.length > 0) this.waits = this.waits.filter((wait) => wait.index !== index);
    if (error === undefined) return promise?.resolve((value && this.surroundings.decode(value)) as never);
    // The function may await this operation after another one.
    promise?.promise.catch(ignore);
    promise?.reject(restoreThrown(error, thrown && this.surroundings.decode(thrown)));
  }

  private flow(): Flow {
    return {
      id: this.surroundings.id,
      now: () => this.time,
      step: (name, run, options) => this.operation(name, () => this.step(name, run, options as StepOptions<unknown>)),
      child: (name, workflow, input, options) =>
        this.operation(name, () => this.child(name, workflow, input, options as ChildOptions<unknown>)),
      sleep: (delay) =>
        this.operation(undefined, () => {
          mustBeDuration('the delay of flow.sleep', delay < 0 ? 0 : delay, 0);
          return this.schedule({ kind: 'sleep', name: '' }, { delay });
        }),
      waitFor: (name, options = {}) =>
        this.operation(undefined, () => {
          mustBeName('the name of an event', name);
          mustHaveOnly('flow.waitFor', options, ['timeout']);
          return this.wait(name, options.timeout ?? Infinity);
        }),
      random: () => this.guarded(undefined, () => this.random()) ?? 0,
      version: (name, latest = 1) => this.guarded(undefined, () => this.version(name, latest)) ?? 0,
    };
  }

  /** Calls `call` unless the run must be parked. Its error parks the run, so the function cannot catch it. */
  private guarded<T>(step: string | undefined, call: () => T): T | undefined {
    try {
      if (this.turn === undefined) throw awaitsOther();
      if (this.problem === undefined) return call();
    } catch (error) {
      this.fail(error, typeof step === 'string' ? step.slice(0, 128) : undefined);
    }
    return undefined;
  }

  private operation(step: string | undefined, call: () => Promise<never>): Promise<never> {
    const promise = this.guarded(step, call);
    if (this.turn !== undefined) return promise ?? new Promise(ignore);
    // A step that calls `flow` would otherwise wait for its timeout.
    const rejection = Promise.reject(awaitsOther());
    rejection.catch(ignore);
    return rejection;
  }

  private step(
    name: string,
    run: NonNullable<Action['run']>,
    options: StepOptions<unknown> | undefined,
  ): Promise<never> {
    this.claim(name);
    mustBeFunction('a step', run);
    if (options === undefined) return this.schedule({ kind: 'step', name }, { run, policy: POLICY_DEFAULT });
    mustHaveOnly('flow.step', options, STEP_OPTIONS);
    const { timeout = TIMEOUT_DEFAULT, retry = {} } = options;
    mustBeDuration('the timeout of a step', timeout, 1);
    const action = { run, policy: retryPolicy('retry', retry, timeout, 3), ...undoOf(options, timeout) };
    return this.schedule({ kind: 'step', name, ...(action.compensate && { hasCompensation: true }) }, action);
  }

  private child(
    name: string,
    workflow: AnyWorkflow,
    input: unknown,
    options: ChildOptions<unknown> = {},
  ): Promise<never> {
    this.claim(name);
    this.surroundings.mustRun(workflow);
    mustHaveOnly('flow.child', options, ['id', ...UNDO_OPTIONS]);
    const { id = `${this.surroundings.id}/${name}` } = options;
    mustBeId(id);
    const action = {
      childInput: encode(`the input of the child '${name}'`, input),
      ...undoOf(options, TIMEOUT_DEFAULT),
    };
    const child = { workflow: workflow.name, id };
    return this.schedule({ kind: 'child', name, child, ...(action.compensate && { hasCompensation: true }) }, action);
  }

  private wait(name: string, delay: number): Promise<never> {
    mustBeDuration('the timeout of flow.waitFor', delay < 0 ? 0 : delay, 0);
    if (this.waits.some((wait) => wait.name === name && !wait.isNew)) {
      const message = `An earlier flow.waitFor('${name}') is still pending, and would take the next event. Await its promise again instead of repeating the call, and retry the run.`;
      throw workflowError('TROUPE_WORKFLOW_WAIT_DUPLICATE', message);
    }
    const wait: Wait = { name, index: this.actions.length, isNew: true };
    void Promise.resolve().then(() => (wait.isNew = false));
    const promise = this.schedule({ kind: 'wait', name }, { delay });
    const at = this.events.findIndex((event) => event.name === name);
    if (at === -1) this.waits.push(wait);
    else this.receive(wait.index, this.events.splice(at, 1)[0]?.value as Uint8Array);
    return promise;
  }

  private random(): number {
    const number = this.recorded?.number ?? this.surroundings.random();
    this.record({ kind: 'random', name: '', number }, {});
    return number;
  }

  private version(name: string, latest: number): number {
    mustBeName('the name of a version marker', name);
    mustBeInteger('the latest version', latest, 1);
    const known = this.versions.get(name);
    if (known !== undefined) return known;
    const recorded = this.turn?.decisions;
    const version = recorded === undefined ? latest : (recorded.versions?.find(([each]) => each === name)?.[1] ?? 0);
    if (version > latest) {
      const message = `The run has version ${version} of '${name}', but the code has version ${latest}. Deploy the newer code, and retry the run.`;
      throw workflowError('TROUPE_WORKFLOW_NONDETERMINISTIC', message);
    }
    this.versions.set(name, version);
    (this.decisions.versions ??= []).push([name, version]);
    return version;
  }

  private claim(name: string): void {
    mustBeName('the name of a step', name);
    if (this.names.size < this.names.add(name).size) return;
    const message = `The run already has a step or child named '${name}'. Give each its own name, for example with a loop index.`;
    throw workflowError('TROUPE_WORKFLOW_STEP_DUPLICATE', message);
  }

  /** The command that the function must repeat next, in a replay. */
  private get recorded(): Command | undefined {
    return this.turn?.decisions?.commands[this.decisions.commands.length];
  }

  private record(command: Command, action: Action): void {
    const { recorded } = this;
    if (this.turn?.decisions !== undefined && (recorded?.kind !== command.kind || recorded.name !== command.name))
      throw this.mismatch(recorded, `calls ${describe(command)}`, command.name);
    this.decisions.commands.push(command);
    this.actions.push(action);
  }

  private schedule(command: Command, action: Action): Promise<never> {
    this.record(command, action);
    const resolvers = Promise.withResolvers<never>();
    this.unsettled.set(this.actions.length - 1, resolvers);
    return resolvers.promise;
  }

  private mismatch(recorded: Command | undefined, found: string, name?: string): Error {
    const expected = recorded === undefined ? 'only waits at this point' : `has ${describe(recorded)} next`;
    const message = `The history of the run ${expected}, but the code ${found}. Restore the code or guard the change with flow.version, and retry the run.`;
    const error = workflowError('TROUPE_WORKFLOW_NONDETERMINISTIC', message);
    this.fail(error, recorded?.name || name || undefined);
    return error;
  }

  private fail(error: unknown, step?: string): void {
    this.problem ??= storeError(error, step);
  }
}

function undoOf({ compensate, compensationRetry = {} }: UndoOptions<unknown>, timeout: number): Action {
  if (compensate === undefined) return {};
  mustBeFunction('compensate', compensate);
  return { compensate, compensationPolicy: retryPolicy('compensationRetry', compensationRetry, timeout, 10) };
}

const describe = ({ kind, name }: Command): string => (name === '' ? `flow.${kind}` : `the ${kind} '${name}'`);

const awaitsOther = (): Error =>
  workflowError(
    'TROUPE_WORKFLOW_NONDETERMINISTIC',
    'The function awaited something other than flow, or a step called flow. Move I/O and timers into steps, call flow only from the function, and retry the run.',
  );

/**
 * A run within one handler of its entity. The handler adds inputs, and `advance` gives them to the function and starts the
 * operations that it calls. A result and the start of the next step thus share one save, and no step runs before it is
 * recorded. The function stays in memory while the entity does, and is replayed otherwise.
 */

import type { BareKernel } from '@troupe/actors/host';
import type { EntityContext } from '@troupe/entity';
import { activationOf, decodeOn, hasOutboxRoom, kernelOf, serviceOf, tellReliably } from '@troupe/entity/extension';
import { assert, assertDefined } from '@troupe/protocol';
import { type AttemptPlan, Attempts } from './attempt.ts';
import { restoreError, storeError, unknownWorkflow, workflowError } from './errors.ts';
import { Execution } from './execution.ts';
import type { AnyWorkflow } from './flow.ts';
import {
  counterpart,
  type Decisions,
  decisionsKey,
  type Input,
  type Operation,
  type Outcome,
  operationsOf,
  type RunError,
  readTurns,
  type Turn,
  turnKey,
} from './history.ts';
import { DELAY_MAX, encode, HISTORY_MAX, PENDING_MAX } from './limits.ts';
import { RULES } from './rules.ts';
import { failureOf, isAttempted, type Parent, type Pending, type RunState, runRef, typeOf } from './run-state.ts';
import { abandon, checkAttempts, isInFlight, nextAttemptTime, startAttempts } from './steps.ts';
import { WorkflowNode } from './workflow-node.ts';

/** The most new turns in one handler. A reminder continues with the rest. */
const TURNS_MAX = 512;
/** The delay after the history could not be read, or while the outbox is full, in milliseconds. */
const RETRY = 1_000;

/** The parts of a run that last while its entity is active. */
interface Memory {
  revision: number;
  readonly attempts: Attempts;
  turns?: Turn[] | undefined;
  execution?: Execution | undefined;
  /** The operations that had a compensation when the last of them had ended. */
  undoable?: Operation[] | undefined;
}

const memories = new WeakMap<object, Memory>();

export class Run {
  readonly state: RunState;
  readonly ctx: EntityContext<RunState>;
  readonly attempts: Attempts;
  /** The wall-clock time of this handler. */
  readonly now: number;
  private readonly workflow: AnyWorkflow;
  private readonly retention: number;
  private readonly kernel: BareKernel;
  private readonly memory: Memory;
  /** The turns that this handler has added, and the number of those before. */
  private readonly added: Turn[] = [];
  private readonly saved: number;
  private continueAt = Infinity;

  constructor(workflow: AnyWorkflow, retention: number, state: RunState, ctx: EntityContext<RunState>) {
    this.workflow = workflow;
    this.retention = retention;
    this.state = state;
    this.ctx = ctx;
    this.kernel = kernelOf(ctx);
    this.now = ctx.now();
    this.saved = state.turns;
    const known = memories.get(activationOf(ctx));
    const isValid = known?.revision === state.revision && state.turns > 0;
    this.memory = isValid ? known : { revision: 0, attempts: known?.attempts ?? new Attempts() };
    this.memory.revision = ++state.revision;
    this.attempts = this.memory.attempts;
    if (state.turns === 0) this.memory.turns = [];
    memories.set(activationOf(ctx), this.memory);
  }

  add(input: Input): void {
    const turn = { at: this.now, input };
    this.state.turns++;
    if ('value' in input) this.state.bytes += input.value?.length ?? 0;
    this.added.push(turn);
    this.memory.turns?.push(turn);
  }

  settle(outcome: Outcome): void {
    const { length } = this.state.pending;
    this.state.pending = this.state.pending.filter(({ index }) => index !== outcome.index);
    assert(this.state.pending.length === length - 1, 'an operation of a run to end once');
    this.add(outcome);
  }

  /** Ends the timers that are overdue, so that the function sees them before an input that has missed their deadline. */
  fireTimers(): void {
    for (const timer of this.dueTimers()) this.fire(timer);
  }

  count(event: string): void {
    this.kernel.use(WorkflowNode).count(serviceOf(this.ctx).name, this.workflow.name, event);
  }

  /** @throws TROUPE_WORKFLOW_TOO_LARGE */
  mustFitHistory(entries: number, bytes = 0): void {
    const { state } = this;
    if (state.entries + entries <= HISTORY_MAX.entries && state.bytes + bytes <= HISTORY_MAX.bytes) return;
    const message = `The history of the run has reached ${HISTORY_MAX.entries} entries or ${HISTORY_MAX.bytes} bytes. Split the work into child workflows.`;
    throw workflowError('TROUPE_WORKFLOW_TOO_LARGE', message);
  }

  park(error: RunError): void {
    this.memory.execution = this.memory.undoable = undefined;
    if (this.state.parked !== undefined) return;
    this.state.parked = error;
    this.count('parked');
    this.ctx.log.error(
      { step: error.step, err: restoreError(error) },
      'a run is parked: retry, cancel or terminate it',
    );
  }

  /** Stops giving inputs to the function, and ends its children. A failure lets the attempts in flight finish. */
  unwind(status: 'failed' | 'cancelled' | 'terminated', error: RunError): void {
    const { state } = this;
    if (state.ending === undefined || status === 'terminated') {
      state.ending = { status, error, undoneFrom: Number.MAX_SAFE_INTEGER };
      state.parked = undefined;
      this.endChildren(status === 'terminated' ? 'terminate' : 'cancel');
    }
    if (status === 'terminated') this.finish(restoreError(error));
    else if (status === 'cancelled')
      for (const each of state.pending) if (each.kind === 'step') this.giveUp(each, restoreError(error));
  }

  /** Tells the parent how this run has ended. */
  private notifyParent(): void {
    const { parent, output: value } = this.state;
    if (parent === undefined) return;
    const error = value ? undefined : storeError(failureOf(this.workflow.name, this.ctx.key, this.state));
    tellReliably(this.ctx, runRef(this.kernel, parent.workflow, parent.id), 'childEnded', { parent, value, error });
  }

  /** Does all that can be done now, and writes the changes. Every handler that changes the run ends with it. */
  async advance(): Promise<void> {
    const { state, memory, ctx } = this;
    if (state.endedAt === undefined) checkAttempts(this);
    if (state.endedAt === undefined && state.parked === undefined) {
      // If this handler threw, the input that it has added could be lost.
      memory.turns ??= await readTurns((after) => ctx.items.range({ after })).then(
        (turns) => [...turns, ...this.added],
        (err: unknown) => void ctx.log.warn({ err }, 'the history of a run could not be read, and will be read again'),
      );
      if (memory.turns === undefined) this.continueAt = this.now + RETRY;
      else await this.proceed(memory.turns);
    }
    assert(this.saved + this.added.length === state.turns, 'every turn of a run to be stored');
    assert(state.applied <= state.turns, 'the function to have seen only recorded turns');
    for (const [offset, turn] of this.added.entries()) ctx.items.put(turnKey(this.saved + offset), turn);
    if (state.endedAt === undefined) this.wait();
  }

  private async proceed(turns: Turn[]): Promise<void> {
    const { state } = this;
    const execution = (this.memory.execution ??= this.newExecution());
    for (const turn of RULES.replayOrder(turns.slice(execution.turns, state.applied)))
      if (execution.problem === undefined) await execution.apply(turn);
    if (state.ending === undefined) await this.runFunction(execution, turns);
    if (state.ending !== undefined && state.endedAt === undefined) this.compensate(turns);
    if (state.parked !== undefined || state.endedAt !== undefined) return;
    this.startChildren(execution);
    startAttempts(this, (pending) => this.planOf(pending, execution, turns));
  }

  private newExecution(): Execution {
    const { kernel, ctx } = this;
    const { types } = serviceOf(ctx);
    return new Execution(this.workflow, {
      id: ctx.key,
      decode: (bytes) => decodeOn(kernel, 'workflow', bytes),
      random: () => ctx.random(),
      nextTurn: () => new Promise((resolve) => kernel.host.turns.later(resolve)),
      mustRun(child) {
        if (!types.has(typeOf(child?.name))) throw unknownWorkflow(String(child?.name));
      },
    });
  }

  /** Gives the function the new inputs, and then the timers that are due. */
  private async runFunction(execution: Execution, turns: Turn[]): Promise<void> {
    const { state } = this;
    for (let count = 0; execution.problem === undefined; count++) {
      if (count === TURNS_MAX) return void (this.continueAt = this.now);
      if (state.applied === state.turns) {
        const [timer] = this.dueTimers();
        if (timer === undefined) return;
        this.fire(timer);
      }
      const turn = assertDefined(turns[state.applied], 'the next turn of a run');
      const first = execution.actions.length;
      const decisions = await execution.apply(turn);
      if (execution.problem !== undefined) break;
      const { end } = execution;
      try {
        if (end !== undefined && 'value' in end) state.output = encode('the output of the run', end.value);
        else this.mustFit(decisions);
      } catch (error) {
        return this.park(storeError(error));
      }
      this.record(turn, decisions, first, execution);
      if (end === undefined) continue;
      if ('error' in end) return this.unwind('failed', storeError(end.error));
      this.endChildren('cancel');
      return this.finish(undefined);
    }
    this.park(execution.problem);
  }

  /** Earliest first. */
  private dueTimers(): Pending[] {
    return this.state.pending
      .filter(({ kind, dueAt }) => (kind === 'sleep' || kind === 'wait') && (dueAt ?? Infinity) <= this.now)
      .sort((a, b) => (a.dueAt as number) - (b.dueAt as number));
  }

  private fire({ kind, name, index }: Pending): void {
    if (kind === 'sleep') return this.settle({ type: 'outcome', index });
    const timeout = workflowError('TROUPE_WORKFLOW_EVENT_TIMEOUT', `No event '${name}' arrived within the timeout.`);
    // A thousand of these must fit in one save.
    const { stack: _stack, ...error } = storeError(timeout, name);
    this.settle({ type: 'outcome', index, error });
  }

  /** @throws TROUPE_WORKFLOW_TOO_LARGE */
  private mustFit({ commands, received = [] }: Decisions): void {
    if (commands.length > 0) this.mustFitHistory(commands.length);
    const count = this.state.pending.length + commands.filter(({ kind }) => kind !== 'random').length - received.length;
    if (count <= PENDING_MAX) return;
    const message = `The run would wait for ${count} operations, but the limit is ${PENDING_MAX}. Start them in batches.`;
    throw workflowError('TROUPE_WORKFLOW_TOO_LARGE', message);
  }

  private record(turn: Turn, decisions: Decisions, first: number, { actions }: Execution): void {
    const { state } = this;
    const { commands, received } = decisions;
    turn.decisions = decisions;
    if (state.applied < this.saved) this.ctx.items.put(decisionsKey(state.applied), decisions);
    state.applied++;
    state.entries += commands.length;
    for (const [offset, { kind, name, child }] of commands.entries()) {
      const index = first + offset;
      const delay = actions[index]?.delay;
      const dueAt = delay === undefined ? 0 : delay === Infinity ? null : this.now + Math.ceil(Math.max(0, delay));
      if (kind !== 'random')
        state.pending.push({ index, kind, name, dueAt, starts: 0, failures: 0, ...(child && { child }) });
    }
    if (received !== undefined) state.pending = state.pending.filter(({ index }) => !received.includes(index));
  }

  /** Waits for the steps and children in flight, and then compensates one operation at a time. */
  private compensate(turns: Turn[]): void {
    const { state } = this;
    const ending = assertDefined(state.ending, 'the reason for compensating a run');
    for (const each of state.pending)
      if (each.kind !== 'compensation' && !isInFlight(each) && !(each.child && each.starts > 0))
        this.giveUp(each, undefined);
    if (state.pending.length > 0) return;
    const next = RULES.nextToUndo(this.undoable(turns).filter(({ index }) => (index as number) < ending.undoneFrom));
    if (next === undefined) return this.finish(undefined);
    ending.undoneFrom = next.index as number;
    const index = counterpart(ending.undoneFrom);
    this.add({ type: 'compensation', index });
    state.pending.push({ index, kind: 'compensation', name: next.name, dueAt: 0, starts: 0, failures: 0 });
  }

  private undoable(turns: Turn[]): Operation[] {
    const { memory } = this;
    return (memory.undoable ??= operationsOf(turns).filter(
      ({ needsCompensation, index = -1 }) => needsCompensation ?? memory.execution?.actions[index]?.compensate,
    ));
  }

  private giveUp(pending: Pending, reason: unknown): void {
    abandon(this, pending, reason);
    const hasNoEffect = !RULES.mayHaveEffect(pending.starts, false);
    this.settle({ type: 'outcome', index: pending.index, attempts: 0, hasNoEffect });
  }

  private planOf(
    { index, kind, name }: Pending,
    { actions, problem }: Execution,
    turns: Turn[],
  ): AttemptPlan | undefined {
    const { kernel } = this;
    const common = { kernel, workflow: this.workflow.name, runStartedAt: this.state.startedAt };
    const { run, policy, compensate, compensationPolicy } = actions[kind === 'step' ? index : counterpart(index)] ?? {};
    if (kind === 'step' && run && policy) return { ...common, run, policy };
    if (compensate && compensationPolicy) {
      const { bytes } = this.undoable(turns).find((each) => each.index === counterpart(index)) as Operation;
      const result = (): unknown => bytes && decodeOn(kernel, 'workflow', bytes);
      return { ...common, run: (context) => compensate({ ...context, result: result() }), policy: compensationPolicy };
    }
    const message = `The code has no compensation for '${name}'. Restore it, and retry the run.`;
    return void this.park(problem ?? storeError(workflowError('TROUPE_WORKFLOW_NONDETERMINISTIC', message), name));
  }

  private asParent(index: number): Parent {
    return { workflow: this.workflow.name, id: this.ctx.key, startedAt: this.state.startedAt, index };
  }

  private startChildren({ actions }: Execution): void {
    for (const pending of this.state.pending) {
      const { child, index, starts } = pending;
      if (child === undefined || starts > 0) continue;
      if (!hasOutboxRoom(this.ctx)) return void (this.continueAt = Math.min(this.continueAt, this.now + RETRY));
      const message = { input: actions[index]?.childInput, parent: this.asParent(index) };
      tellReliably(this.ctx, runRef(this.kernel, child.workflow, child.id), 'begin', message);
      pending.starts = 1;
      pending.dueAt = null;
    }
  }

  private endChildren(kind: 'cancel' | 'terminate'): void {
    for (const { child, index, starts } of this.state.pending)
      if (child !== undefined && starts > 0)
        tellReliably(this.ctx, runRef(this.kernel, child.workflow, child.id), kind, this.asParent(index));
  }

  private finish(reason: unknown): void {
    const { state, ctx, memory } = this;
    assert(state.endedAt === undefined, 'a run to end once');
    for (const each of state.pending) abandon(this, each, reason);
    state.pending = [];
    state.endedAt = this.now;
    state.status = state.ending?.status ?? 'completed';
    memory.turns = memory.execution = memory.undoable = undefined;
    this.count(state.status);
    this.notifyParent();
    ctx.cancelReminder('wake');
    if (this.retention !== Infinity) ctx.remind('expire', this.retention);
  }

  /** Sets the status, and the reminder for the next thing that only time brings about. */
  wait(): void {
    const { state, ctx } = this;
    const { parked, ending, pending } = state;
    state.status = parked ? 'parked' : ending ? 'compensating' : pending.some(isAttempted) ? 'running' : 'waiting';
    const scheduled = ctx.reminders()[0]?.dueAt;
    let next = this.continueAt;
    if (parked === undefined && next === Infinity) {
      next = nextAttemptTime(this, scheduled);
      for (const { kind, dueAt } of pending)
        if (kind === 'sleep' || kind === 'wait') next = Math.min(next, dueAt ?? Infinity);
    }
    if (next === Infinity) ctx.cancelReminder('wake');
    else if (next !== scheduled) ctx.remind('wake', Math.min(next - ctx.now(), DELAY_MAX));
  }
}

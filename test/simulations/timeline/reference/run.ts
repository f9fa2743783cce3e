/** Predicts the state of one run, and its reactions to messages and timers. */
import type { PendingOperation, RunStatus } from '@troupe/workflow';
import { type Input, LIMITS, sizeOf } from '../program.ts';
import type { ReferenceAttempt } from './attempt.ts';
import { ambiguousIf, type QueuedEvent } from './event-queue.ts';
import { AWAITS_OTHER, type ReferenceFunction } from './function.ts';
import { type Failure, failure, historyOf, type Outcome, reduced, type SentEvent, type Turn } from './history.ts';
import { proceed } from './progress.ts';
import { isTimer } from './promises.ts';
import type { ReferenceWorkflow } from './workflow.ts';

export interface Pending extends Pick<PendingOperation, 'kind' | 'name'> {
  readonly index: number;
  readonly childId?: string | undefined;
  /** 0 if it can start immediately, and Infinity once it has started. */
  dueAt: number;
  starts: number;
  failures: number;
  error?: string;
  attempt?: ReferenceAttempt | undefined;
  /** The large output of a child, until the run has fetched it. */
  unfetched?: string | undefined;
}

type Ending = 'failed' | 'cancelled' | 'terminated';

export const isAttempted = ({ kind }: Pending): boolean => kind === 'step' || kind === 'compensation';

export class ReferenceRun {
  readonly workflow: ReferenceWorkflow;
  readonly id: string;
  readonly firstInput: Input;
  /** The events that were sent with the request id, by name, with their `begin`. */
  readonly requests: Map<string, Input | undefined> = new Map();
  readonly checkpoints: Map<number, string> = new Map();
  startedAt: number;
  generation = 0;
  turns: Turn[] = [];
  applied = 0;
  pending: Pending[] = [];
  function: ReferenceFunction | undefined;
  progress: readonly string[] | undefined;
  parent: { readonly run: ReferenceRun; readonly pending: Pending } | undefined;
  schedule: string | undefined;
  slots: { readonly needed: string[]; readonly held: string[] } | undefined;
  parked: Failure | undefined;
  ending: { readonly status: Ending; readonly error: Failure; undoneFrom: number } | undefined;
  ended: { readonly at: number; readonly output: string | undefined; readonly unread: number } | undefined;
  expiry: QueuedEvent | undefined;
  /** The number of turns at the last retry, and whether the function may add calls to the last applied one. */
  retried = { turns: 0, reopens: false };
  /** The last instant in which the function had several turns, between which other messages may be handled. */
  busyAt: number | undefined;
  #wake: QueuedEvent | undefined;

  constructor(workflow: ReferenceWorkflow, id: string, input: Input) {
    this.workflow = workflow;
    this.id = id;
    this.firstInput = input;
    this.startedAt = this.now;
    this.add({ type: 'start', input });
  }

  get now(): number {
    return this.workflow.queue.now;
  }

  get status(): RunStatus {
    if (this.ended) return this.ending?.status ?? 'completed';
    if (this.parked || this.ending) return this.parked ? 'parked' : 'compensating';
    return this.pending.some(isAttempted) ? 'running' : 'waiting';
  }

  get isActive(): boolean {
    return !this.ended && !this.parked;
  }

  get waitsForSlot(): boolean {
    return !this.ended && (this.slots?.needed.length ?? 0) > 0;
  }

  /** Whether its output is too large for the message to its parent. */
  get isFetched(): boolean {
    return this.parent !== undefined && sizeOf(this.ended?.output) > LIMITS.input;
  }

  /** The error of `result`, unless the run has completed. */
  get failure(): Failure {
    const cause = this.parked ? reduced(this.parked) : this.status === 'failed' ? this.ending?.error : undefined;
    return { ...failure(this.status.toUpperCase()), cause };
  }

  /** Applies a change, and then does all that the run can do now. */
  change(apply?: () => void): void {
    // The change replaces the timer, so the queue would not see the two as concurrent.
    ambiguousIf(this.#wake?.action && this.#wake.at === this.now, 'a run changes as its timer fires');
    apply?.();
    while (this.isActive && (this.ending || !this.waitsForSlot) && proceed(this)) this.busyAt = this.now;
    this.retried.reopens = false;
    this.#setTimer();
  }

  add(input: Turn['input']): void {
    this.turns.push({ at: this.now, input });
  }

  settle(outcome: Omit<Outcome, 'type'>): void {
    this.pending = this.pending.filter(({ index }) => index !== outcome.index);
    this.add({ type: 'outcome', ...outcome });
  }

  giveUp({ index, attempt, starts }: Pending, reason?: Failure, error?: Failure): void {
    attempt?.abort(reason);
    this.settle({ index, error, isAbandoned: true, hasNoEffect: starts === 0 });
  }

  fireTimers(limit?: number): void {
    const due = this.pending.filter((each) => each.dueAt <= this.now && isTimer(each));
    for (const { index, kind, name } of due.sort((a, b) => a.dueAt - b.dueAt).slice(0, limit))
      this.settle({ index, error: kind === 'wait' ? failure('EVENT_TIMEOUT', name) : undefined });
  }

  park(error: Failure): void {
    const isOutdated = this.function?.problem && this.function.isOutdated;
    this.function = undefined;
    if (!this.isActive) return;
    ambiguousIf(isOutdated, 'a run waits for newer code, and tries again at an unspecified time');
    this.parked = error;
  }

  retry(): void {
    this.retried = { turns: this.turns.length, reopens: this.parked === AWAITS_OTHER && !this.ending };
    this.parked = undefined;
    for (const each of this.pending) if (each.kind === 'compensation') each.failures = 0;
  }

  unwind(status: Ending, error: Failure = failure(status.toUpperCase())): void {
    if (!this.ending || status === 'terminated') {
      this.ending = { status, error, undoneFrom: Infinity };
      this.parked = undefined;
      for (const each of this.pending) this.workflow.stopChild(each, status === 'terminated' ? status : 'cancelled');
    }
    if (status === 'terminated') this.finish(undefined, error);
    if (status === 'cancelled') for (const each of this.pending) if (each.kind === 'step') this.giveUp(each, error);
  }

  /** The events that the function has not used. */
  get unread(): Turn[] {
    const unused = this.function?.promises.unread.map((index) => this.turns[index] as Turn) ?? [];
    return [...unused, ...this.turns.slice(this.applied).filter(({ input }) => input.type === 'event')];
  }

  finish(output?: string, reason?: Failure): void {
    for (const { attempt } of this.pending.splice(0)) attempt?.abort(reason);
    const { unread, workflow } = this;
    this.ended = { at: this.now, output, unread: 0 };
    const canRestart = (this.status === 'completed' || this.status === 'failed') && !this.isFetched;
    const first = unread.findIndex(({ input }) => canRestart && (input as SentEvent).begin);
    const [starter, ...later] = first < 0 ? [] : unread.splice(first);
    this.ended = { ...this.ended, unread: this.status === 'terminated' ? this.#unreceived : unread.length };
    workflow.onEnded(this);
    if (starter === undefined) return workflow.retain(this);
    this.ended = this.ending = this.progress = this.parent = this.schedule = this.slots = undefined;
    this.startedAt = this.now;
    const { begin, ...event } = starter.input as SentEvent;
    this.beginGeneration(begin as Input, [{ ...starter, input: event }, ...later]);
  }

  beginGeneration(input: Input, events: readonly Turn[]): void {
    this.turns = [{ at: this.now, input: { type: 'start', input } }, ...events.map(({ at, input }) => ({ at, input }))];
    this.generation++;
    this.applied = 0;
    this.retried = { turns: 0, reopens: false };
    this.function = undefined;
    this.checkpoints.clear();
  }

  /** A graceful stop interrupts the attempts, which start again with the service. */
  onStop(): void {
    this.function = undefined;
    const running = this.pending.filter(({ attempt }) => attempt);
    for (const each of running) {
      each.attempt?.abort();
      each.dueAt = 0;
    }
    if (running.length > 0) this.#setTimer();
  }

  get #unreceived(): number {
    const history = historyOf(this.turns).filter(({ status }) => status === 'completed');
    return history.reduce((sum, { kind }) => sum + Number(kind === 'event') - Number(kind === 'wait'), 0);
  }

  #setTimer(): void {
    const { queue } = this.workflow;
    delete this.#wake?.action;
    if (this.ended || this.parked) return;
    const timed = this.pending.filter((each) => isTimer(each) || isAttempted(each));
    this.#wake = queue.at(Math.min(...timed.map(({ dueAt }) => dueAt)), () => {
      this.#wake = undefined;
      queue.access(this.id);
      this.change();
    });
  }
}

/** Predicts the runs of one workflow, the messages between them, and their retention. */
import type { Call, Deployment, Input, Instruction, Settings } from '../program.ts';
import { ambiguousIf, EventQueue } from './event-queue.ts';
import { type Failure, failure } from './history.ts';
import { type Pending, ReferenceRun } from './run.ts';
import { ReferenceSchedules } from './schedules.ts';
import { ReferenceSlots } from './slots.ts';

export type Observation = readonly [at: number, subject: string, value: unknown];

const WEEK = 7 * 24 * 3_600_000;

export class ReferenceWorkflow {
  readonly name: string;
  readonly programs: readonly (readonly Instruction[])[];
  readonly queue: EventQueue = new EventQueue();
  readonly runs: Map<string, ReferenceRun> = new Map();
  readonly slots: ReferenceSlots = new ReferenceSlots(this);
  readonly schedules: ReferenceSchedules = new ReferenceSchedules(this);
  readonly starts: Map<string, number> = new Map();
  readonly predictions: Observation[] = [];
  declare deployment: Deployment;
  declare settings: Settings;

  constructor(name: string, programs: ReferenceWorkflow['programs']) {
    this.name = name;
    this.programs = programs;
  }

  record(subject: string, value: unknown): void {
    this.predictions.push([this.queue.now, subject, value]);
  }

  create(id: string, input: Input): ReferenceRun {
    const run = new ReferenceRun(this, id, input);
    this.runs.set(id, run);
    return run;
  }

  delete(run: ReferenceRun): void {
    this.queue.access(run.id);
    delete run.expiry?.action;
    this.runs.delete(run.id);
  }

  retain(run: ReferenceRun): void {
    const at = (run.ended?.at ?? Infinity) + Math.max(this.settings.retention, run.isFetched ? WEEK : 0);
    if (at >= (run.expiry?.at ?? Infinity)) return;
    delete run.expiry?.action;
    run.expiry = this.queue.at(at, () => this.delete(run));
  }

  beginChild(parent: ReferenceRun, pending: Pending, { child }: Call): void {
    const { input, isDetached } = child as NonNullable<Call['child']>;
    const id = pending.childId as string;
    this.queue.send(() => {
      this.queue.access(id);
      ambiguousIf(id.includes('~') && this.runs.has(id), 'two children differ only in their random suffix');
      if (this.runs.has(id)) return this.#answer(parent, pending, undefined, failure('ID_CONFLICT'));
      const run = this.create(id, input);
      if (isDetached) this.#answer(parent, pending, id);
      else run.parent = { run: parent, pending };
      run.change();
    });
  }

  stopChild(pending: Pending, status: 'cancelled' | 'terminated'): void {
    const { childId, starts } = pending;
    if (childId === undefined || starts === 0) return;
    this.queue.send(() => {
      const child = this.runs.get(childId);
      if (child?.parent?.pending !== pending) return;
      this.queue.access(childId, child.busyAt === child.now ? undefined : 'stop');
      ambiguousIf(child.busyAt === child.now && !child.ended, 'a busy child is stopped');
      if (!child.ended) child.change(() => child.unwind(status));
    });
  }

  onEnded(run: ReferenceRun): void {
    const { status, parent, ended, schedule } = run;
    const error = status === 'completed' ? undefined : run.failure;
    if (parent) this.#answer(parent.run, parent.pending, ended?.output, error, run.isFetched);
    for (const slot of run.slots?.held ?? []) this.slots.release(slot);
    if (schedule !== undefined) this.schedules.onEnded(schedule, run.id);
  }

  #answer(parent: ReferenceRun, pending: Pending, value: string | undefined, error?: Failure, isFetched = false): void {
    this.queue.send(() => {
      const isAwaited = parent.pending.includes(pending);
      const isRead = isAwaited && !parent.ending;
      this.queue.access(parent.id, isRead ? undefined : 'unread answer');
      if (!isAwaited) return;
      ambiguousIf(parent.busyAt === parent.now, 'a child ends between two turns');
      parent.change(() => {
        parent.fireTimers();
        if (isFetched) pending.unfetched = value;
        else
          parent.settle({
            index: pending.index,
            value,
            error: error && { ...error, step: pending.name },
            hasNoEffect: !!error,
          });
      });
    });
  }
}

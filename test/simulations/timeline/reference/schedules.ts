/** Predicts the schedules of one workflow. */
import type { ScheduleInfo } from '@troupe/workflow';
import type { Input } from '../program.ts';
import type { QueuedEvent } from './event-queue.ts';
import type { ReferenceRun } from './run.ts';
import type { ReferenceWorkflow } from './workflow.ts';

export interface Declared extends Omit<ScheduleInfo<Input>, 'nextAt'> {
  readonly seconds: number;
}

interface Schedule {
  declared: Declared;
  next?: QueuedEvent;
  /** The id of the latest run until it ends, and the time of the run that waits for that. */
  running?: string | undefined;
  queuedAt?: number | undefined;
}

export const scheduledId = (name: string, at: number): string => `${name}@${new Date(at).toISOString()}`;

export class ReferenceSchedules {
  readonly all: Map<string, Schedule> = new Map();
  readonly #workflow: ReferenceWorkflow;

  constructor(workflow: ReferenceWorkflow) {
    this.#workflow = workflow;
  }

  set(declared: Declared): void {
    const schedule = Object.assign(this.all.get(declared.name) ?? {}, { declared });
    this.all.set(declared.name, schedule);
    this.#plan(schedule);
  }

  remove(name: string): boolean {
    delete this.all.get(name)?.next?.action;
    return this.all.delete(name);
  }

  onEnded(name: string, id: string): void {
    const { queue } = this.#workflow;
    queue.send(() => {
      const schedule = this.all.get(name);
      if (schedule?.running !== id) return;
      queue.access(`schedule ${name}`);
      schedule.running = undefined;
      if (schedule.queuedAt !== undefined) this.#begin(schedule, schedule.queuedAt);
    });
  }

  #plan(schedule: Schedule): void {
    const { queue } = this.#workflow;
    const period = 1_000 * schedule.declared.seconds;
    const at = queue.now - (queue.now % period) + period;
    delete schedule.next?.action;
    schedule.next = queue.at(at, () => this.#fire(schedule, at));
  }

  #fire(schedule: Schedule, at: number): void {
    const { queue, runs } = this.#workflow;
    const {
      running,
      declared: { name, overlap },
    } = schedule;
    queue.access(`schedule ${name}`);
    this.#plan(schedule);
    if (running === undefined || overlap === 'allow') return this.#begin(schedule, at);
    if (overlap !== 'skip') schedule.queuedAt = at;
    if (overlap === 'replace')
      queue.send(() => {
        const run = runs.get(running) as ReferenceRun;
        queue.access(running);
        run.change(() => run.unwind('cancelled'));
      });
  }

  #begin(schedule: Schedule, at: number): void {
    const workflow = this.#workflow;
    const { name, input } = schedule.declared;
    const id = (schedule.running = scheduledId(name, at));
    schedule.queuedAt = undefined;
    workflow.queue.send(() => {
      workflow.queue.access(id);
      if (workflow.runs.has(id)) return this.onEnded(name, id);
      const run = Object.assign(workflow.create(id, input), { schedule: name });
      run.change();
    });
  }
}

/** Cron schedules. One entity has those of a workflow, with a reminder for each. Its runs report their end to it. */

import type { CronSchedule, EntityContext, EntityDefinition } from '@troupe/entity';
import { defineEntityIn, kernelOf, serviceOf, tellReliably } from '@troupe/entity/extension';
import { codeWaitsOf } from '@troupe/entity/internal';
import { workflowError } from './errors.ts';
import { WorkflowNode } from './run/workflow-node.ts';
import { runRef, typeOf } from './run-state.ts';

/** When a workflow starts by itself, and with which input. */
export interface Schedule<Input = unknown> extends CronSchedule {
  /** The input of each run, with at most 8 KiB. */
  readonly input?: Input;
  /**
   * What happens while the previous run has not ended. `skip` starts no run, and `allow` starts one beside it. `queue`
   * starts one run after it, for the latest time. `replace` does the same, and cancels the previous run.
   *
   * @default 'skip'
   */
  readonly overlap?: 'skip' | 'allow' | 'queue' | 'replace';
}

/** A schedule, as returned by `workflows.schedules`. */
export interface ScheduleInfo<Input = unknown> extends Required<Schedule<Input>> {
  /** Its name among the schedules of the workflow. */
  readonly name: string;
  /** When it is due next, in milliseconds since the Unix epoch. */
  readonly nextAt: number | undefined;
}

type Declared = Omit<ScheduleInfo<Uint8Array>, 'nextAt'>;

interface Stored {
  declared: Declared;
  /** The id of the latest run until it ends, and the time of the run that waits for that. */
  running?: string | undefined;
  queuedAt?: number | undefined;
  /** The first time that was due while no host listed the workflow. */
  missedAt?: number | undefined;
}

export interface ScheduleProtocol {
  set(declared: Declared): void;
  remove(name: string): boolean;
  list(): ScheduleInfo<Uint8Array>[];
  fire(name: string): void;
  catchUp(): void;
  ended(run: { readonly name: string; readonly id: string }): void;
}

export const OVERLAPS: readonly string[] = ['skip', 'allow', 'queue', 'replace'];
const SCHEDULES_MAX = 100;
/** The bounds on the time between two checks for a host, in milliseconds. */
const RECHECK = { min: 1_000, max: 30_000 } as const;

/** Its key is the workflow's name. */
export const Schedules: EntityDefinition<ScheduleProtocol> = defineEntityIn(
  'workflow',
  import.meta,
  'troupe.schedules',
  {
    init: () => ({ all: new Map<string, Stored>() }),
    idle: 1_000,
    readOnly: ['list'],
    on: {
      set({ all }, declared: Declared, ctx): void {
        const { name, cron, timeZone } = declared;
        if (all.set(name, { ...all.get(name), declared }).size > SCHEDULES_MAX)
          throw workflowError(
            'TROUPE_WORKFLOW_TOO_LARGE',
            `${ctx.key} already has ${SCHEDULES_MAX} schedules. Remove one, or let one run start the others.`,
          );
        ctx.remind('fire', { cron, timeZone }, { name, payload: name });
      },
      remove({ all }, name: string, ctx): boolean {
        ctx.cancelReminder(name);
        return all.delete(name);
      },
      list({ all }, _none: undefined, ctx): ScheduleInfo<Uint8Array>[] {
        const times = new Map(ctx.reminders().map(({ name, scheduledAt }) => [name, scheduledAt]));
        return Array.from(all.values(), ({ declared }) => ({ ...declared, nextAt: times.get(declared.name) }));
      },
      fire({ all }, name: string, ctx): void | Promise<void> {
        (all.get(name) as Stored).missedAt ??= ctx.reminder?.scheduledAt;
        return catchUp(all, ctx);
      },
      catchUp: ({ all }, _none: undefined, ctx): void | Promise<void> => catchUp(all, ctx),
      ended({ all }, { name, id }: Parameters<ScheduleProtocol['ended']>[0], ctx): void {
        const schedule = all.get(name);
        if (schedule?.running !== id) return;
        schedule.running = undefined;
        if (schedule.queuedAt !== undefined) begin(schedule, schedule.queuedAt, ctx);
      },
    },
  },
);

/** Fires the schedules that are due, as soon as a host lists their workflow. */
function catchUp(all: Map<string, Stored>, ctx: EntityContext): void | Promise<void> {
  const [type, due] = [typeOf(ctx.key), [...all.values()].filter(({ missedAt }) => missedAt !== undefined)];
  const onAnswer = (hasHost: boolean): void => {
    if (hasHost) for (const schedule of due) fire(schedule, ctx);
    if (hasHost || due.length === 0) return;
    if (ctx.reminder?.name)
      ctx.log.warn({ schedule: ctx.reminder.name }, 'a schedule is due, but its workflow is not listed');
    const waited = ctx.now() - (due[0]?.missedAt as number);
    // No schedule has the empty name.
    ctx.remind('catchUp', Math.min(Math.max(waited / 4, RECHECK.min), RECHECK.max), { name: '' });
  };
  return serviceOf(ctx).types.has(type) ? onAnswer(true) : codeWaitsOf(ctx).report({ type }).then(onAnswer);
}

function fire(schedule: Stored, ctx: EntityContext): void {
  const { running, queuedAt, declared } = schedule;
  const at = schedule.missedAt as number;
  schedule.missedAt = undefined;
  if (running === undefined || declared.overlap === 'allow') return begin(schedule, at, ctx);
  if (declared.overlap === 'skip' || queuedAt !== undefined) {
    kernelOf(ctx).use(WorkflowNode).count(serviceOf(ctx).name, ctx.key, 'schedule-skipped');
    ctx.log.warn(
      { schedule: declared.name, running },
      'a schedule skipped a time, because its previous run has not ended: check whether that run is parked',
    );
  }
  if (declared.overlap !== 'skip') schedule.queuedAt = at;
  if (declared.overlap === 'replace')
    tellReliably(ctx, runRef(kernelOf(ctx), ctx.key, running), 'replace', declared.name);
}

function begin(schedule: Stored, at: number, ctx: EntityContext): void {
  const { name, input } = schedule.declared;
  schedule.running = `${name}@${new Date(at).toISOString()}`;
  schedule.queuedAt = undefined;
  tellReliably(ctx, runRef(kernelOf(ctx), ctx.key, schedule.running), 'begin', { input, schedule: name });
}

/** Tells a schedule that the run of `ctx` has ended. */
export function reportToSchedule(ctx: EntityContext, workflow: string, name: string): void {
  tellReliably(ctx, ctx.entity(Schedules, workflow), 'ended', { name, id: ctx.key });
}

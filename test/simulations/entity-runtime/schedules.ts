/** Sets, replaces and cancels reminders. Each must fire on time and in order, also while other entities are slow. */
import type { EntityContext, ReminderInfo } from '@troupe/entity';
import { REQUESTED } from '../model/durable/part.ts';
import type { Harness, Workload } from './harness.ts';
import { type Payload, Programmable } from './programmable.ts';

interface Schedule {
  readonly key: string;
  reminders: Map<string, ReminderInfo>;
  /** When its last slow handler ends. */
  busyUntil: number;
}

const CRON_PERIODS: Readonly<Record<string, number>> = { '*/5 * * * * *': 5_000, '*/10 * * * * *': 10_000 };
/** A generous bound for the delay that other, slow entities cause. */
const LATENESS_MAX = 150;

export class Schedules implements Workload {
  readonly steps: number = 50;
  readonly expectedLogs: RegExp = /has not finished/;
  readonly operations: Workload['operations'] = {
    'change reminders': [5, () => this.#change(0)],
    'change reminders slowly': [3, () => this.#change(this.#harness.run.pick('duration', [700, 700, 5_200, 10_100]))],
    wait: [2, () => this.#harness.sleep(this.#harness.run.choose('wait', 2_000))],
    downtime: [1, () => this.#harness.restart(this.#harness.run.choose('downtime', 20_000))],
  };
  readonly #harness: Harness;
  readonly #entity: Programmable<null>;
  readonly #schedules: Schedule[] = ['a', 'b'].map((key) => ({ key, reminders: new Map(), busyUntil: 0 }));

  constructor(harness: Harness) {
    this.#harness = harness;
    this.#entity = new Programmable(harness, 'Alarm', {
      init: () => null,
      idle: harness.run.pick('idle', [800, 20_000]),
    });
  }

  async verify(): Promise<void> {
    const harness = this.#harness;
    await harness.sleep(LATENESS_MAX);
    for (const { key, reminders } of this.#schedules) {
      const next = Math.min(...reminders.values().map(({ dueAt }) => dueAt));
      harness.expectBetween('the time until the next reminder', next - harness.now(), -LATENESS_MAX, Infinity);
      const stored = harness.store.rows.get(`Alarm/${key}`)?.dueAt ?? Infinity;
      if (next > harness.now() && stored > harness.now()) harness.run.expect('the stored time', stored, next);
    }
  }

  async finish(): Promise<void> {
    for (const { key } of this.#schedules) await this.#entity.write(key, (_state, ctx) => ctx.erase());
  }

  async #change(duration: number): Promise<void> {
    const { run, store } = this.#harness;
    const [schedule, fails, saves] = [run.pick('entity', this.#schedules), run.oneIn(6, 'throws'), store.saves];
    const reply = await this.#entity.write(
      schedule.key,
      async (_state, ctx) => {
        if (duration > 0) await ctx.sleep(duration);
        schedule.busyUntil = ctx.now();
        const draft = new Map(schedule.reminders);
        run.several(3, () => this.#declare(schedule, draft, ctx));
        this.#compare(draft, ctx);
        if (fails) throw new Error(REQUESTED);
        schedule.reminders = draft;
      },
      { timeout: Infinity },
    );
    run.expect('the reply', reply, fails ? REQUESTED : undefined);
    this.#harness.expectBetween('the saves during a handler', store.saves - saves, 0, 60);
    run.expect('the reports of a stuck handler', this.#harness.countLogs(this.expectedLogs), Number(duration > 10_000));
  }

  #declare(schedule: Schedule, draft: Schedule['reminders'], ctx: EntityContext<null>): void {
    const { run } = this.#harness;
    const [name, now] = [run.pick('name', ['r', 's', 't']), ctx.now()];
    const former = draft.get(name);
    if (run.oneIn(5, 'cancel')) return run.expect('a cancellation', ctx.cancelReminder(name), draft.delete(name));
    const repetitions = [
      {},
      {},
      { every: 1_300 },
      { every: 3_000 },
      ...Object.keys(CRON_PERIODS).map((cron) => ({ cron })),
    ];
    const { every, cron }: Partial<ReminderInfo> =
      former && run.oneIn(2, 'again') ? former : run.pick('repetition', repetitions);
    const [kind, delay] = [run.oneIn(5, 'other kind') ? 'optional' : 'write', run.pick('delay', [-5, 0, 99.5, 1_500])];
    const payload: Payload = this.#entity.payload((_state, firing) => this.#fire(schedule, name, firing));
    ctx.remind(kind, cron ? { cron } : delay, { name, payload, ...(every && { every }) });
    const repetition = { ...(every && { every }), ...(cron && { cron, timeZone: 'UTC' }) };
    const isSame = (every ?? cron) && former?.kind === kind && former.every === every && former.cron === cron;
    const first = cron ? nextTime(0, CRON_PERIODS[cron] as number, now) : now + Math.ceil(Math.max(delay, 0));
    const dueAt = isSame && former.dueAt <= now ? former.dueAt : first;
    draft.set(name, { name, kind, payload, dueAt, scheduledAt: dueAt, attempt: 1, ...repetition });
  }

  #fire({ reminders, busyUntil }: Schedule, name: string, ctx: EntityContext<null>): void {
    const harness = this.#harness;
    const reminder = reminders.get(name) as ReminderInfo;
    harness.run.expect('the reminder that fires', ctx.reminder, reminder);
    const { dueAt, every, cron = '' } = reminder;
    harness.run.expect(
      'the earlier reminders',
      [...reminders.values()].filter((each) => each.dueAt < dueAt),
      [],
    );
    harness.expectBetween('its lateness', ctx.now() - Math.max(dueAt, busyUntil, harness.startedAt), 0, LATENESS_MAX);
    const period = every ?? CRON_PERIODS[cron];
    const next = period && nextTime(dueAt, period, ctx.now());
    if (next === undefined) reminders.delete(name);
    else reminders.set(name, { ...reminder, dueAt: next, scheduledAt: next });
    this.#compare(reminders, ctx);
  }

  #compare(reminders: Schedule['reminders'], ctx: EntityContext<null>): void {
    const listed = ctx.reminders();
    this.#harness.run.expect('the reminders', new Map(listed.map((each) => [each.name, each])), reminders);
    this.#harness.run.expect(
      'their order',
      listed,
      listed.toSorted((a, b) => a.dueAt - b.dueAt),
    );
  }
}

const nextTime = (origin: number, period: number, now: number): number => now + period - ((now - origin) % period);

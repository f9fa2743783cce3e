/** The cron schedules of a queue. Each is a reminder of its entity, and an item with the message that it enqueues. */

import type { CronSchedule, EntityContext } from '@troupe/entity';
import { KEYS, type Settings, type State } from '../data/format.ts';
import type { MessageOptions, NewMessage } from '../data/new-message.ts';
import { queueError } from '../errors.ts';
import { admit } from './admission.ts';

/** A repeating message, as `queues.schedule` takes it. */
export interface Schedule<T> extends CronSchedule, Pick<MessageOptions, 'priority'> {
  /** The payload of each message. */
  readonly payload: T;
  /** Whether to enqueue a message while the schedule's previous one is waiting, running or being retried. @default 'skip' */
  readonly overlap?: 'skip' | 'allow';
}

/** A schedule, as `queues.schedules` lists it. */
export interface ScheduleInfo<T> extends Required<Schedule<T>> {
  /** The name that `queues.unschedule` takes. */
  readonly name: string;
  /** When it enqueues next, in milliseconds since the Unix epoch. */
  readonly nextAt: number;
}

export interface Declaration {
  readonly name: string;
  readonly when: CronSchedule;
  /** With `overlap: 'skip'` it has an ordering key, whose chain exists while the previous message is unfinished. */
  readonly message: NewMessage;
}

export function schedule({ name, when, message }: Declaration, ctx: EntityContext): void {
  ctx.remind('fireSchedule', when, { name, payload: name });
  ctx.items.put(KEYS.schedule(name), message);
}

export function unschedule(name: string, ctx: EntityContext): boolean {
  ctx.items.delete(KEYS.schedule(name));
  return ctx.cancelReminder(name);
}

/** Returns a page of the schedules whose names are greater than `after`. */
export async function listSchedules(after: string, ctx: EntityContext): Promise<ScheduleInfo<Uint8Array>[]> {
  const page = await ctx.items.range<NewMessage>({ prefix: KEYS.schedule(''), after: KEYS.schedule(after), limit: 16 });
  const reminders = new Map(ctx.reminders().map((reminder) => [reminder.name, reminder]));
  return page.map(([item, { payload, key, priority = 0 }]) => {
    const name = item.slice(KEYS.schedule('').length);
    const { cron = '', timeZone = '', dueAt: nextAt = Infinity } = reminders.get(name) ?? {};
    return { name, cron, timeZone, nextAt, payload, priority, overlap: key === undefined ? 'allow' : 'skip' };
  });
}

/** @throws TROUPE_QUEUE_OVERLOADED, so that the reminder is retried */
export async function fireSchedule(settings: Settings, state: State, name: string, ctx: EntityContext): Promise<void> {
  const message = (await ctx.items.get<NewMessage>(KEYS.schedule(name))) as NewMessage;
  if (message.key !== undefined && (await ctx.items.get(KEYS.chain('', message.key))) !== undefined)
    return ctx.log.info({ schedule: name }, 'skipped a scheduled message, because the previous one has not finished');
  const { fullLane } = await admit(settings, state, [message], ctx);
  if (fullLane === undefined) return;
  const text = `Cannot enqueue the message of the schedule '${name}': '${settings.name}' is at its maxDepth. Add consumers.`;
  throw queueError('TROUPE_QUEUE_OVERLOADED', text, { queue: settings.name });
}

/** Draws cron schedules that are due at the predicted times only if their time zone is applied. */
import type { CronSchedule } from '@troupe/entity';
import type { Run } from './run.ts';

const HOUR = 3_600_000;
/** With their constant offsets from UTC, in hours. */
const ZONES = [
  [undefined, 0],
  ['Asia/Tokyo', 9],
  ['Pacific/Honolulu', -10],
] as const;

/** Restricts an expression to the eight local hours that begin with the current one. */
export function inTimeZone(run: Run, expression: string, now: number): CronSchedule {
  const [timeZone, offset] = run.deal('time zone', ZONES);
  const hours = Array.from({ length: 8 }, (_, index) => (Math.floor(now / HOUR) + offset + index) % 24);
  return { cron: expression.split(' ').with(-4, hours.join()).join(' '), ...(timeZone && { timeZone }) };
}

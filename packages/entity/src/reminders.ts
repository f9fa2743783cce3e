/** The schedule of reminders. */

import type { Reminder } from './record.ts';

/** The delay before a reminder whose handler threw is tried again, in milliseconds. It doubles with each failure. */
const RETRY = { min: 1_000, max: 3_600_000 } as const;

/** Returns the earliest reminder that is due. */
export function firstDue(reminders: readonly Reminder[], now: number): Reminder | undefined {
  return reminders.filter(([, , dueAt]) => dueAt <= now).sort((a, b) => a[2] - b[2])[0];
}

/** Removes a reminder that has fired, or moves it to its next period. Missed periods are skipped. */
export function afterFiring(reminders: readonly Reminder[], fired: Reminder, now: number): readonly Reminder[] {
  const [name, kind, dueAt, period, , payload] = fired;
  const others = reminders.filter((reminder) => reminder !== fired);
  if (period === 0) return others;
  return [...others, [name, kind, dueAt + (Math.floor((now - dueAt) / period) + 1) * period, period, 0, payload]];
}

/** Postpones a reminder whose handler threw. */
export function afterFailure(reminders: readonly Reminder[], failed: Reminder, now: number): readonly Reminder[] {
  const [name, kind, , period, failures, payload] = failed;
  const retry: Reminder = [
    name,
    kind,
    now + Math.min(RETRY.min * 2 ** failures, RETRY.max),
    period,
    failures + 1,
    payload,
  ];
  return reminders.map((reminder) => (reminder === failed ? retry : reminder));
}

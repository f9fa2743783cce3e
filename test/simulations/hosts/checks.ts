/** Comparisons of times and outcomes, for the models of hosts. */
import { codeOf, type Run } from '../model/run.ts';

export const UNKNOWN = 'TROUPE_ENTITY_OUTCOME_UNKNOWN';
export const UNAVAILABLE = 'TROUPE_ENTITY_STORE_UNAVAILABLE';
export const TIMEOUT = 'TROUPE_ASK_TIMEOUT';
export const STOPPED = 'TROUPE_STOPPED';
export const NOT_STARTED = 'TROUPE_ENTITY_NOT_STARTED';

/** The time that a call may take while nothing is wrong, in ticks. */
export const PROMPT = 250;
const POLL = 20;

export function expectBetween(run: Run, subject: string, value: number, least: number, most: number): void {
  if (!(value >= least && value <= most)) run.expect(subject, value, `from ${least} to ${most}`);
}

export function expectAmong<T>(run: Run, subject: string, value: T, allowed: readonly T[]): void {
  if (!allowed.includes(value)) run.expect(subject, value, allowed);
}

/** Waits for a condition, which must hold within `ticks`. */
export async function expectWithin(run: Run, ticks: number, subject: string, holds: () => boolean): Promise<void> {
  for (const end = run.world.now + ticks; !holds() && run.world.now < end;) await run.world.sleep(POLL);
  run.expect(`whether ${subject} within ${ticks} ticks`, holds(), true);
}

/** Resolves with 'ok', or with the code of the error. */
export const outcomeOf = (work: Promise<unknown>): Promise<string> => work.then(() => 'ok', codeOf);

/** Describes an error by its code and its kind, which shows whether the call may have had an effect. */
export const failureOf = (error: unknown): string => `${codeOf(error)} ${(error as { kind?: string }).kind}`;

export const sleepUntil = ({ world }: Run, time: number): Promise<void> => world.sleep(Math.max(0, time - world.now));

/**
 * Keeps a compensation from overtaking a step that was aborted, by `cancel` or by a lost `flow.race`. No signal takes a
 * query back, so compensations wait until the step's function has ended or has reached its timeout.
 */

import { runRef } from '../run-state.ts';
import type { Attempt } from './attempt.ts';
import { reportUntilEnded } from './detached.ts';
import type { Run } from './run.ts';

const BACKGROUND = 'aborted';
/** The time between two checks of a waiting run, in milliseconds. A crash delays the run by as much. */
const CHECK_PERIOD = 2_000;
/** How long compensations wait after each report of an attempt on another node that has no timeout, in milliseconds. */
const UNTIMED_DELAY = 30_000;

/** Keeps the run in memory until an attempt has ended, and then wakes it. */
export function watchAborted(
  { attempts: { aborted }, ctx, kernel, definition }: Run,
  attempt: Attempt | undefined,
): void {
  if (!attempt?.mayRunFor) return;
  aborted.add(attempt);
  attempt.isAwaited = true;
  ctx.background(BACKGROUND, async (task) => {
    for (const each of aborted) {
      while (each.mayRunFor > 0) await Promise.race([each.ended, task.sleep(Math.min(each.mayRunFor, CHECK_PERIOD))]);
      aborted.delete(each);
      each.isAwaited = false;
    }
    await runRef(kernel, definition.name, task.key).ask.wake(undefined, { timeout: Infinity });
  });
}

export const hasAborted = ({ endedAt }: Run['state'], ctx: Run['ctx']): boolean =>
  endedAt === undefined && ctx.hasBackground(BACKGROUND);

/** Called when the run leaves this node. After a move, its aborted attempts report to the next owner. */
export function releaseAborted(run: Run, isMoved: boolean): void {
  if (!hasAborted(run.state, run.ctx)) return;
  for (const each of run.attempts.aborted) {
    delayCompensations(run, each.mayRunFor);
    if (isMoved) void reportUntilEnded(run.kernel, each.describe(run.ctx.key));
  }
  run.continueIn(1);
}

/** Called when the run ends. */
export function forgetAborted({ attempts: { aborted }, ctx }: Run): void {
  if (aborted.size > 0) ctx.cancelBackground(BACKGROUND);
  aborted.clear();
}

/** Makes compensations wait for an attempt on another node. */
export function delayCompensations({ state, now }: Run, delay: number): void {
  if (delay > 0) state.undoAfter = Math.max(state.undoAfter ?? 0, now + (delay === Infinity ? UNTIMED_DELAY : delay));
}

/** Returns whether an aborted attempt may still be running, and then schedules the next check. */
export function awaitsAborted(run: Run): boolean {
  const { state, now, attempts } = run;
  const left = Math.max((state.undoAfter ?? 0) - now, ...attempts.aborted.values().map(({ mayRunFor }) => mayRunFor));
  for (const attempt of attempts.aborted.values().filter((each) => !each.isLogged && each.mayRunFor === Infinity)) {
    attempt.isLogged = attempt.elapsed >= UNTIMED_DELAY;
    if (attempt.isLogged) run.ctx.log.warn({}, 'compensations wait for an aborted step that has no timeout');
  }
  if (left > 0) run.continueIn(Math.min(left, CHECK_PERIOD));
  return left > 0;
}

/** Starts, watches and ends the attempts of one run's steps and compensations, within one of its handlers. */

import { abandonBackground } from '@troupe/entity/extension';
import { assert } from '@troupe/protocol';
import { afterCrash, FIRST_PROGRESS, isSuspect, RECOVERY_TIMING } from '@troupe/protocol/internal';
import { Attempt, type AttemptPlan } from './attempt.ts';
import { storeError, workflowError } from './errors.ts';
import { RULES } from './rules.ts';
import type { Run } from './run.ts';
import { type AttemptReport, isAttempted, type Pending } from './run-state.ts';

/** The most attempts of one run that are in flight. Further steps wait for one of them. */
const IN_FLIGHT_MAX = 256;
/** The bounds on the time between two saves of a long attempt, in milliseconds. A crash delays the run by as much. */
const WATCHDOG = { min: 2_000, max: 10_000 } as const;
/** The most bytes of results that one handler takes, and an estimate for an error. */
const REPORTS_BYTES_MAX = 2 ** 19;
const ERROR_BYTES = 2 ** 14;
/** An attempt is logged after this many milliseconds. */
const SLOW_AFTER = 60_000;

export const isInFlight = (pending: Pending): boolean => isAttempted(pending) && pending.dueAt === null;

/** Returns the attempt of an operation, unless a crash or a move has interrupted it. */
function attemptOf({ ctx, attempts }: Run, { index }: Pending): Attempt | undefined {
  return ctx.hasBackground(String(index)) ? attempts.get(index) : undefined;
}

/** Times out the attempts in flight, saves their progress, and notices those that a crash has interrupted. */
export function checkAttempts(run: Run): void {
  for (const pending of run.state.pending.filter(isInFlight)) {
    const attempt = attemptOf(run, pending);
    if (attempt === undefined) onCrash(run, pending);
    else if (attempt.timeLeft <= 0) {
      const message = `An attempt of '${pending.name}' did not finish within ${attempt.policy.timeout} ms.`;
      const error = workflowError('TROUPE_WORKFLOW_STEP_TIMEOUT', message);
      abandon(run, pending, error);
      onReport(run, attempt.failure(error, run.ctx.random()));
    } else if (attempt.elapsed >= RECOVERY_TIMING.timeoutMin) {
      const { crashes, isAlone } = (attempt.elapsed < RECOVERY_TIMING.probation && pending.progress) || FIRST_PROGRESS;
      pending.progress = { spent: attempt.spent, crashes, isAlone };
      if (attempt.elapsed < SLOW_AFTER || attempt.isLogged) continue;
      attempt.isLogged = true;
      run.ctx.log.warn({ step: pending.name, milliseconds: attempt.spent }, 'a step of a workflow has not finished');
    }
  }
}

function onCrash(run: Run, pending: Pending): void {
  pending.dueAt = 0;
  if (pending.isHeld) return;
  const progress = afterCrash({ ...FIRST_PROGRESS, ...pending.progress });
  if (progress !== null) pending.progress = { spent: progress.spent, crashes: progress.crashes, isAlone: false };
  else if (pending.kind === 'compensation' || run.state.ending === undefined) {
    const message = `'${pending.name}' was running alone when its thread ended repeatedly. Fix it, and retry the run.`;
    run.park(storeError(workflowError('TROUPE_WORKFLOW_STEP_CRASHED', message), pending.name));
  }
}

/** Makes the attempts in flight due again before a graceful stop, which counts as neither a failure nor a crash. */
export function interruptAttempts(run: Run): void {
  for (const pending of run.state.pending.filter(isInFlight)) {
    const attempt = attemptOf(run, pending);
    if (attempt === undefined) continue;
    pending.dueAt = 0;
    pending.progress = { crashes: pending.progress?.crashes ?? 0, isAlone: false, spent: attempt.spent };
  }
}

/** Starts the attempts that are due, once the handler's changes are saved. `planOf` returns undefined to park the run. */
export function startAttempts(run: Run, planOf: (pending: Pending) => AttemptPlan | undefined): void {
  const { state, ctx, now, attempts } = run;
  const free = IN_FLIGHT_MAX - state.pending.filter(isInFlight).length;
  assert(free >= 0, 'the attempts in flight to stay within their limit');
  const due = state.pending.filter((each) => isAttempted(each) && each.dueAt !== null && each.dueAt <= now);
  for (const pending of due.slice(0, free)) {
    const plan = planOf(pending);
    if (plan === undefined) return;
    pending.dueAt = null;
    pending.starts++;
    if (pending.progress !== undefined) pending.isHeld = isSuspect({ ...FIRST_PROGRESS, ...pending.progress });
    const attempt = new Attempt(plan, pending);
    attempts.set(pending.index, attempt);
    ctx.background(String(pending.index), (task) => attempt.perform(task, attempts));
  }
}

/** Returns when the run must next check or start an attempt, or Infinity. */
export function nextAttemptTime(run: Run, scheduled: number | undefined): number {
  const { state, now } = run;
  const inFlight = state.pending.filter(isInFlight);
  let next = Infinity;
  if (inFlight.length < IN_FLIGHT_MAX)
    for (const each of state.pending) if (isAttempted(each)) next = Math.min(next, each.dueAt ?? Infinity);
  for (const { index } of RULES.setsWatchdog() ? inFlight : []) {
    const { elapsed = 0, timeLeft = 0 } = run.attempts.get(index) ?? {};
    const watchdog = now + Math.min(Math.max(elapsed, WATCHDOG.min), WATCHDOG.max);
    // Keeping the scheduled time saves a write to the store's index.
    const isKept = scheduled !== undefined && scheduled > now + WATCHDOG.min / 2 && scheduled < watchdog;
    next = Math.min(next, isKept ? scheduled : watchdog, now + timeLeft);
  }
  return next;
}

/** Aborts an attempt, and blocks its later sends. */
export function abandon(run: Run, { index }: Pending, reason: unknown): void {
  abandonBackground(run.ctx, String(index), reason);
  run.attempts.delete(index);
}

/** Handles the end of an attempt, and of the others that have ended. `first` may come from an earlier activation. */
export function onReports(run: Run, first: AttemptReport): void {
  onReport(run, first);
  let bytes = 0;
  for (const attempt of run.attempts.values()) {
    const { report } = attempt;
    if (report === undefined) continue;
    bytes += report.value?.length ?? ERROR_BYTES + (report.thrown?.length ?? 0);
    if (bytes > REPORTS_BYTES_MAX) return;
    attempt.report = undefined;
    onReport(run, report);
  }
}

function onReport(
  run: Run,
  { index, failures, value, error, thrown, retryIn, isRejected = false }: AttemptReport,
): void {
  const pending = run.state.pending.find((each) => each.index === index && each.failures === failures);
  if (pending === undefined) return;
  if (run.attempts.get(index)?.isDone === false) abandon(run, pending, undefined);
  run.attempts.delete(index);
  const attempts = failures + 1;
  run.count(error === undefined ? 'attempt-succeeded' : 'attempt-failed');
  if (error === undefined) return run.settle({ type: 'outcome', index, value, attempts });
  if (pending.kind === 'step' && (retryIn === undefined || run.state.ending !== undefined)) {
    const hasNoEffect = !RULES.mayHaveEffect(pending.starts, isRejected);
    return run.settle({ type: 'outcome', index, error, thrown, attempts, hasNoEffect });
  }
  const { name, message, code } = error;
  delete pending.progress;
  pending.isHeld = false;
  pending.failures = attempts;
  pending.dueAt = run.now + (retryIn ?? 0);
  // A thousand of these must fit in the state.
  pending.error = {
    name: name.slice(0, 32),
    message: message.slice(0, 128),
    ...(code && { code: String(code).slice(0, 48) }),
  };
  if (retryIn === undefined) run.park(error);
}

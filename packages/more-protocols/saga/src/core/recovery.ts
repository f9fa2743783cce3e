/** Resumes the sagas of a log, and finds the steps that crash the orchestrator's thread. */
import type { Ticks } from '@troupe/protocol';
import { afterCrash, delayLeft, firstSuspects, isSuspect } from '@troupe/protocol/internal';
import { isActive, type SagaRecord, type StepRecord } from './record.ts';
import type { Activity, SagaRun } from './shape.ts';
import { withStep } from './transitions.ts';
import { beginWait, endActivity, policyOf, progressOf, type Turn, withProgress, write } from './turn.ts';

/** The timer after which the first suspects run. Tickets are not negative. */
export const SUSPECT_TIMER = -2;

export function onStart(turn: Turn): void {
  const { state, out, now } = turn;
  for (const run of state.runs.values()) {
    const { id, status, steps } = run.latest;
    if ((status !== 'running' && status !== 'compensating') || state.setAside.has(id)) continue;
    out.indicate({ kind: 'resumed', id, at: now });
    const saga = steps.reduce((saga, step, at) => (isActive(step) ? resume(turn, run, saga, at) : saga), run.latest);
    // Parallel actions may have been in flight when the compensation began. Writing marks them as failed.
    if (saga !== run.latest || status === 'compensating') write(turn, run, saga);
  }
  if (suspectsOf(turn).length > 0) out.setTimer(SUSPECT_TIMER, state.timing.suspectDelay as Ticks);
}

function resume(turn: Turn, run: SagaRun, saga: SagaRecord, index: number): SagaRecord {
  const step = saga.steps[index] as StepRecord;
  if (saga.status === 'compensating' && step.status === 'running') return saga;
  const stored = progressOf(saga, index);
  const progress = stored.retryAt === null ? afterCrash(stored) : stored;
  if (progress === null) {
    const message = `The thread or process crashed ${stored.crashes + 1} times in a row while this step was running.`;
    const error = { message, code: 'TROUPE_SAGA_STEP_CRASHED' };
    return withStep(saga, index, { status: 'parked', error, progress: null });
  }
  if (isSuspect(progress)) {
    beginWait(turn, run, index, 'suspect');
    return withProgress(saga, index, { ...progress, retryAt: 0 });
  }
  const { retryAt } = progress;
  const delay = retryAt ? delayLeft(policyOf(turn, run, index), step.failures, retryAt, turn.now) : 0;
  if (delay === 0) return withProgress(saga, index, { ...progress, retryAt: null });
  beginWait(turn, run, index, 'backoff', delay);
  return turn.now + delay === retryAt ? saga : withProgress(saga, index, { retryAt: turn.now + delay });
}

export function runFirstSuspects(turn: Turn): void {
  const group = firstSuspects(suspectsOf(turn), (suspect) => crashesOf(turn, suspect));
  turn.state.onProbation = group;
  release(turn, group);
}

/** Runs the remaining suspects, if all of the first group have ended or passed their probation. */
export function runOtherSuspects(turn: Turn): void {
  const { onProbation } = turn.state;
  while (onProbation.length > 0 && crashesOf(turn, onProbation.at(-1) as Activity) === 0) onProbation.pop();
  if (onProbation.length === 0) release(turn, suspectsOf(turn));
}

function release(turn: Turn, group: readonly Activity[]): void {
  for (const { id, step } of group) {
    const run = turn.state.runs.get(id) as SagaRun;
    endActivity(turn, run, step);
    write(turn, run, withProgress(run.latest, step, { retryAt: null, isAlone: group.length === 1 }));
  }
}

function suspectsOf({ state }: Turn): Activity[] {
  return [...state.activities.values()].filter(({ kind }) => kind === 'suspect');
}

function crashesOf({ state }: Turn, { id, step }: Activity): number {
  return state.runs.get(id)?.latest.steps[step]?.progress?.crashes ?? 0;
}

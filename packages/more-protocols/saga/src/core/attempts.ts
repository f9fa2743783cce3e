/** Begins the attempts of steps, and handles their outcomes, timeouts and interruptions. */
import type { Ticks } from '@troupe/protocol';
import { JITTER_STEPS, retryDelay } from '@troupe/protocol/internal';
import type { StepRecord } from './record.ts';
import type { Activity, SagaEvent, SagaRun, ShutdownRequest } from './shape.ts';
import { type AttemptOutcome, afterAction, afterCompensation } from './transitions.ts';
import {
  activityOf,
  beginActivity,
  beginWait,
  endActivity,
  isInFlight,
  policyOf,
  progressOf,
  type Turn,
  withProgress,
  write,
} from './turn.ts';

/** The bounds on the delay after an outage, in ticks. Between them, it is a quarter of the saga's age. */
const OUTAGE_DELAY = { min: 200, max: 30_000 } as const;

/** Invokes the steps that are due and idle, unless a write of the saga is in flight. */
export function invokeDue(turn: Turn, run: SagaRun): void {
  const { rules, state, out, now } = turn;
  const saga = run.latest;
  if (saga !== run.stored) return;
  saga.steps.forEach((record, step) => {
    if (!isInFlight(record) || run.tickets[step] !== undefined) return;
    const phase = record.status === 'running' ? 'action' : 'compensation';
    const { timeout } = policyOf(turn, run, step);
    const delay = progressOf(saga, step).crashes === 0 ? timeout : Math.min(timeout, state.timing.probation);
    const activity: Activity = { id: saga.id, step, kind: phase, since: now, isLastTimer: delay === timeout };
    const ticket = beginActivity(turn, run, activity, delay);
    const attempt = record.failures + 1;
    const key = (saga.keyPrefix ?? '') + rules.keyOf(saga.id, record.name, attempt);
    out.request({ kind: 'invoke', saga, step, phase, key, attempt }, ticket);
  });
}

export function onTimeout(turn: Turn, ticket: number): void {
  const { state, out, now } = turn;
  const activity = state.activities.get(ticket);
  if (activity === undefined) return;
  const { id, step, kind } = activity;
  const run = state.runs.get(id) as SagaRun;
  if (kind === 'backoff') {
    endActivity(turn, run, step);
    return write(turn, run, withProgress(run.latest, step, { retryAt: null }));
  }
  const policy = policyOf(turn, run, step);
  const left = policy.timeout - (now - activity.since);
  if (activity.isLastTimer || left <= 0) {
    if (state.shutdown !== null) return interrupt(turn, run, activity);
    out.request({ kind: 'abort', token: ticket, reason: 'timeout' });
    const message = `The ${kind} did not finish within its timeout of ${policy.timeout}.`;
    return onOutcome(turn, ticket, { kind: 'failed', error: { message, code: 'TROUPE_SAGA_STEP_TIMEOUT' } });
  }
  // The attempt has passed its probation.
  activity.isLastTimer = true;
  if (left !== Infinity) out.setTimer(ticket, left as Ticks);
  write(turn, run, withProgress(run.latest, step, { crashes: 0 }));
}

export function onOutcome(turn: Turn, ticket: number, outcome: AttemptOutcome): void {
  const { rules, state, out, now } = turn;
  const activity = state.activities.get(ticket);
  if (activity?.kind !== 'action' && activity?.kind !== 'compensation')
    return out.ignore('the outcome of an abandoned attempt');
  const { id, step, kind: phase, since } = activity;
  const run = state.runs.get(id) as SagaRun;
  if (activity.isCancelled) {
    endActivity(turn, run, step);
    return write(turn, run, run.latest);
  }
  // A shutdown may itself cause a failure. While a drain still waits for queued messages, the participants are running,
  // so their rejections count.
  if (
    state.shutdown !== null &&
    (outcome.kind === 'failed' || (outcome.kind === 'rejected' && state.shutdown !== 'draining'))
  )
    return interrupt(turn, run, activity);
  endActivity(turn, run, step);
  const before = run.latest.steps[step] as StepRecord;
  const policy = policyOf(turn, run, step);
  let next =
    phase === 'action'
      ? afterAction(rules, run.latest, step, outcome, policy, run.resumed.includes(step))
      : afterCompensation(rules, run.latest, step, outcome, policy);
  const attempt = before.failures + 1;
  const isOutage = outcome.kind === 'failed' && outcome.isOutage;
  // These attempts are not counted as failures, but may have taken effect.
  if ((isOutage || outcome.kind === 'unstorable') && !run.resumed.includes(step)) run.resumed = [...run.resumed, step];
  if (next.steps[step]?.status === before.status) {
    const delay = isOutage
      ? Math.min(Math.max(Math.ceil((now - next.startedAt) / 4), OUTAGE_DELAY.min), OUTAGE_DELAY.max)
      : retryDelay(policy, attempt, out.choose('jitter', JITTER_STEPS));
    beginWait(turn, run, step, 'backoff', delay);
    next = withProgress(next, step, { retryAt: now + delay });
  }
  const error = outcome.kind === 'succeeded' ? null : outcome.error;
  const duration = now - since;
  const ended: SagaEvent = { kind: 'attempt-ended', id, at: now, step: before.name, phase, attempt, duration, error };
  write(turn, run, next, [ended]);
}

export function onShutdown(turn: Turn, phase: ShutdownRequest['phase']): void {
  const { state } = turn;
  if (state.shutdown === 'stopped' || (state.shutdown === 'stopping' && phase === 'draining')) return;
  state.shutdown = phase;
  if (phase !== 'stopped') return;
  for (const run of state.runs.values()) {
    if (state.setAside.has(run.latest.id)) continue;
    for (let step = 0; step < run.tickets.length; step++) {
      const activity = activityOf(state, run, step);
      if (activity?.kind === 'action' || activity?.kind === 'compensation') interrupt(turn, run, activity);
      else endActivity(turn, run, step);
    }
    // These steps were about to be invoked.
    if (run.latest.steps.some(isInFlight)) write(turn, run, run.latest);
  }
}

/** Leaves an attempt to the next orchestrator, which repeats it under the same number. */
function interrupt(turn: Turn, run: SagaRun, activity: Activity): void {
  const { id, step } = activity;
  turn.out.request({ kind: 'abort', token: run.tickets[step] as number, reason: 'shutdown', id });
  endActivity(turn, run, step);

  write(turn, run, withProgress(run.latest, step, { retryAt: 0, isAlone: false }));
}

/** The operations that all of the orchestrator's event handlers share: writing a saga, and tracking its activities. */
import type { Effects, RequestId, Ticks } from '@troupe/protocol';
import { type AttemptProgress, FIRST_PROGRESS, type RetryPolicy } from '@troupe/protocol/internal';
import { isActive, type SagaRecord, type StepRecord } from './record.ts';
import type { SagaRules } from './rules.ts';
import type { Activity, Orchestrator, OrchestratorState, SagaEvent, SagaRun } from './shape.ts';
import { advance, withStep } from './transitions.ts';

/** Everything that the handling of one event needs. */
export interface Turn {
  readonly rules: SagaRules;
  readonly state: OrchestratorState;
  readonly out: Effects<Orchestrator>;
  readonly now: number;
}

/** Advances the saga from `changed`, and writes the result. */
export function write(
  turn: Turn,
  run: SagaRun,
  changed: SagaRecord,
  events: SagaEvent[] = [],
  request: RequestId | null = null,
): void {
  const { rules, state, out, now } = turn;
  const advanced = advance(rules, changed, (index) => activityOf(state, run, index)?.kind === 'action');
  const saga = { ...(state.shutdown === 'stopped' ? suspended(advanced) : advanced), updatedAt: now };
  const { id } = saga;
  // Cancel the retries of actions that were given up.
  for (let index = 0; index < run.tickets.length; index++)
    if (run.latest.steps[index]?.status === 'running' && saga.steps[index]?.status !== 'running')
      endActivity(turn, run, index);
  if (changed.status !== run.latest.status)
    events.push({ kind: 'status-changed', id, at: now, status: changed.status });
  if (saga.status !== changed.status) events.push({ kind: 'status-changed', id, at: now, status: saga.status });
  run.latest = saga;
  run.write = state.nextTicket++;
  state.writes.set(run.write, { id, saga, events, requests: request === null ? [] : [request], cancels: null });
  out.persist(run.write, { id, saga });
}

/** Records that no attempt is in flight, so that the next orchestrator does not count a crash. */
function suspended(saga: SagaRecord): SagaRecord {
  return saga.steps.reduce(
    (result, step, index) => (isInFlight(step) ? withProgress(result, index, { retryAt: 0 }) : result),
    saga,
  );
}

/** Returns whether the record shows an attempt of the step as begun. */
export function isInFlight(step: StepRecord): boolean {
  return isActive(step) && (step.progress?.retryAt ?? null) === null;
}

export function progressOf(saga: SagaRecord, step: number): AttemptProgress {
  return saga.steps[step]?.progress ?? FIRST_PROGRESS;
}

export function withProgress(saga: SagaRecord, step: number, change: Partial<AttemptProgress>): SagaRecord {
  return withStep(saga, step, { progress: { ...progressOf(saga, step), ...change } });
}

export function activityOf(state: OrchestratorState, run: SagaRun, step: number): Activity | undefined {
  return state.activities.get(run.tickets[step] ?? -1);
}

/** Makes a step wait. Only `backoff` ends by itself, after `delay`. */
export function beginWait(turn: Turn, run: SagaRun, step: number, kind: 'backoff' | 'suspect', delay = Infinity): void {
  beginActivity(turn, run, { id: run.latest.id, step, kind, since: turn.now, isLastTimer: true }, delay);
}

export function beginActivity({ state, out }: Turn, run: SagaRun, activity: Activity, delay: number): number {
  const ticket = state.nextTicket++;
  state.activities.set(ticket, activity);
  run.tickets[activity.step] = ticket;
  if (delay !== Infinity) out.setTimer(ticket, delay as Ticks);
  return ticket;
}

export function endActivity({ state, out }: Turn, run: SagaRun, step: number): void {
  const ticket = run.tickets[step];
  if (ticket === undefined) return;
  run.tickets[step] = undefined;
  state.activities.delete(ticket);
  out.cancelTimer(ticket);
}

/** Returns the policy of an active step's action or compensation. */
export function policyOf({ state }: Turn, { latest }: SagaRun, step: number): RetryPolicy {
  const plan = state.options.plans.find(({ version }) => version === latest.version)?.steps[step];
  return (latest.steps[step]?.status === 'running' ? plan?.action : plan?.compensation) as RetryPolicy;
}

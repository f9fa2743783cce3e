/**
 * The saga orchestrator (Garcia-Molina and Salem: Sagas, SIGMOD 1987), with backward recovery.
 *
 * Either every action of a saga completes, or every action that may have taken effect is compensated, in reverse order.
 * The log is a write-ahead log: no step is invoked, and no event or reply is sent, until the record that causes it is
 * durable. Invocations are at least once, so participants deduplicate them by key (see `barrier.ts`).
 *
 * The host must give the core exclusive use of the log, and fail the writes of an earlier orchestrator.
 */
import { assertOption, type Core, type Effects, type RequestId, type Ticks, unreachable } from '@troupe/protocol';
import type { SagaErrorCode } from './errors.ts';
import { JITTER_STEPS, type RetryPolicy, retryDelay, type SagaPlan } from './plan.ts';
import { isFinished, newRecord, planFor, type SagaRecord, type StepRecord } from './record.ts';
import { SAGA_RULES, type SagaRules } from './rules.ts';
import type { Activity, Orchestrator, OrchestratorState, Phase, SagaEvent, SagaRequest, SagaRun } from './shape.ts';
import { type AttemptOutcome, advance, afterAction, afterCompensation, changeSteps } from './transitions.ts';

/** Everything that the handling of one event needs. */
interface Turn {
  readonly rules: SagaRules;
  readonly state: OrchestratorState;
  readonly out: Effects<Orchestrator>;
  readonly now: number;
}

const NO_STEPS: readonly number[] = [];

/**
 * Creates the orchestrator core. Its `init` throws TROUPE_SAGA_DEFINITION_CHANGED if an unfinished saga does not match
 * its plan.
 *
 * @param rules Replaced only by tests that inject bugs.
 */
export function orchestrator(rules: SagaRules = SAGA_RULES): Core<Orchestrator> {
  return {
    name: 'saga',
    init,
    fold(durable = new Map(), { id, saga }) {
      if (saga === null) durable.delete(id);
      else durable.set(id, saga);
      return durable;
    },
    step(state, event, out) {
      if (state.isHalted) return out.ignore('an event after a failed write');
      const turn = { rules, state, out, now: event.now };
      switch (event.kind) {
        case 'start':
          return onStart(turn);
        case 'request':
          return onRequest(turn, event.id, event.request);
        case 'persisted':
          return onPersisted(turn, event.token);
        case 'persist-failed':
          // The record may or may not be in the log, so the state in memory can no longer be trusted.
          state.isHalted = true;
          return;
        case 'replied':
          return onOutcome(turn, event.token, event.reply);
        case 'timeout':
          return onTimeout(turn, event.timer);
        default:
          return unreachable(event);
      }
    },
  };
}

function init(options: Orchestrator['Options'], durable: Orchestrator['Durable'] | undefined): OrchestratorState {
  assertOption(options.plans.length > 0, 'at least one plan', options.plans.length);
  assertOption(options.finishedMax >= 1, 'finishedMax to be at least 1', options.finishedMax);
  const runs = new Map<string, SagaRun>();
  const finished = new Set<string>();
  for (const saga of [...(durable?.values() ?? [])].sort((a, b) => a.updatedAt - b.updatedAt)) {
    if (isFinished(saga.status)) finished.add(saga.id);
    else planFor(saga, options.plans);
    const resumed = saga.steps.flatMap(({ status }, index) => (status === 'running' ? [index] : []));
    runs.set(saga.id, { latest: saga, stored: saga, write: -1, tickets: [], resumed });
  }
  return { options, runs, finished, activities: new Map(), writes: new Map(), nextTicket: 0, isHalted: false };
}

function onStart(turn: Turn): void {
  for (const run of turn.state.runs.values()) {
    const { id, status } = run.latest;
    if (status !== 'running' && status !== 'compensating') continue;
    turn.out.indicate({ kind: 'resumed', id, at: turn.now });
    // Parallel actions may have been in flight when the compensation began. They must now be marked as failed.
    if (status === 'compensating' && run.resumed.length > 0) write(turn, run, run.latest, [], null);
    else invokeDue(turn, run);
  }
}

function onRequest(turn: Turn, request: RequestId | null, body: SagaRequest): void {
  const { state, out, now } = turn;
  const reject = (code: SagaErrorCode): void => out.reply(request, { kind: 'rejected', code });
  const run = state.runs.get(body.id);
  if (body.kind === 'start') {
    if (run?.stored !== undefined) return out.reply(request, { kind: 'stored' });
    if (run !== undefined) return void (request !== null && state.writes.get(run.write)?.requests.push(request));
    if (state.runs.size - state.finished.size >= state.options.unfinishedMax) return reject('TROUPE_SAGA_OVERLOADED');
    const latest = newRecord(body.id, body.data, state.options.plans[0] as SagaPlan, now);
    const started: SagaRun = { latest, stored: undefined, write: -1, tickets: [], resumed: NO_STEPS };
    state.runs.set(body.id, started);
    return write(turn, started, latest, [{ kind: 'started', id: body.id, at: now }], request);
  }
  if (run === undefined) return reject('TROUPE_SAGA_NOT_FOUND');
  const { latest } = run;
  const isNamed = ({ name }: StepRecord): boolean => body.step === null || name === body.step;
  if (!latest.steps.some(isNamed)) return reject('TROUPE_SAGA_UNKNOWN_STEP');
  const isTarget = (step: StepRecord): boolean => step.status === 'parked' && isNamed(step);
  if (!latest.steps.some(isTarget)) return reject('TROUPE_SAGA_NOT_PARKED');
  const change: Partial<StepRecord> =
    body.kind === 'retry' ? { status: 'compensating', failures: 0 } : { status: 'compensated' };
  write(turn, run, { ...changeSteps(latest, isTarget, change), status: 'compensating' }, [], request);
}

function onPersisted(turn: Turn, token: number): void {
  const { state, out } = turn;
  const written = state.writes.get(token);
  state.writes.delete(token);
  if (written === undefined || written.saga === null) return;
  const run = state.runs.get(written.id) as SagaRun;
  run.stored = written.saga;
  for (const event of written.events) out.indicate(event);
  for (const request of written.requests) out.reply(request, { kind: 'stored' });
  if (isFinished(run.stored.status)) retire(turn, written.id);
  else invokeDue(turn, run);
}

function onTimeout(turn: Turn, ticket: number): void {
  const activity = turn.state.activities.get(ticket);
  if (activity === undefined) return;
  const run = turn.state.runs.get(activity.id) as SagaRun;
  if (activity.kind === 'backoff') {
    endActivity(turn, run, activity.step);
    return invokeDue(turn, run);
  }
  turn.out.request({ kind: 'abort', token: ticket });
  const { timeout } = policyOf(turn, run, activity.step, activity.kind);
  const message = `The ${activity.kind} did not finish within its timeout of ${timeout}.`;
  onOutcome(turn, ticket, { kind: 'failed', error: { message, code: 'TROUPE_SAGA_STEP_TIMEOUT' } });
}

function onOutcome(turn: Turn, ticket: number, outcome: AttemptOutcome): void {
  const { rules, state, out, now } = turn;
  const activity = state.activities.get(ticket);
  if (activity === undefined || activity.kind === 'backoff') return out.ignore('the outcome of an abandoned attempt');
  const { id, step, kind: phase, since } = activity;
  const run = state.runs.get(id) as SagaRun;
  endActivity(turn, run, step);
  const before = run.latest.steps[step] as StepRecord;
  const policy = policyOf(turn, run, step, phase);
  const next =
    phase === 'action'
      ? afterAction(rules, run.latest, step, outcome, policy, run.resumed.includes(step))
      : afterCompensation(rules, run.latest, step, outcome, policy);
  const attempt = before.failures + 1;
  if (next.steps[step]?.status === before.status) {
    const delay = retryDelay(policy, attempt, out.choose('jitter', JITTER_STEPS));
    beginActivity(turn, run, { id, step, kind: 'backoff', since: now }, delay);
  }
  const error = outcome.kind === 'succeeded' ? null : outcome.error;
  const duration = now - since;
  const ended: SagaEvent = { kind: 'attempt-ended', id, at: now, step: before.name, phase, attempt, duration, error };
  write(turn, run, next, [ended], null);
}

/** Advances the saga from `changed`, and writes the result. */
function write(turn: Turn, run: SagaRun, changed: SagaRecord, events: SagaEvent[], request: RequestId | null): void {
  const { rules, state, out, now } = turn;
  const kindAt = (index: number) => state.activities.get(run.tickets[index] ?? -1)?.kind;
  const saga = { ...advance(rules, changed, (index) => kindAt(index) === 'action'), updatedAt: now };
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
  state.writes.set(run.write, { id, saga, events, requests: request === null ? [] : [request] });
  out.persist(run.write, { id, saga });
}

/** Invokes the steps that are due and idle, unless a write of the saga is in flight. */
function invokeDue(turn: Turn, run: SagaRun): void {
  const saga = run.latest;
  if (saga !== run.stored) return;
  saga.steps.forEach(({ name, status, failures }, step) => {
    if ((status !== 'running' && status !== 'compensating') || run.tickets[step] !== undefined) return;
    const phase = status === 'running' ? 'action' : 'compensation';
    const { timeout } = policyOf(turn, run, step, phase);
    const ticket = beginActivity(turn, run, { id: saga.id, step, kind: phase, since: turn.now }, timeout);
    const attempt = failures + 1;
    const key = turn.rules.keyOf(saga.id, name, attempt);
    turn.out.request({ kind: 'invoke', saga, step, phase, key, attempt }, ticket);
  });
}

/** Adds a saga to the finished ones, and forgets the oldest of them if there are too many. */
function retire({ state, out }: Turn, id: string): void {
  const { finished } = state;
  finished.add(id);
  if (finished.size <= state.options.finishedMax) return;
  for (const oldest of finished) {
    finished.delete(oldest);
    state.runs.delete(oldest);
    out.persist(state.nextTicket++, { id: oldest, saga: null });
    if (finished.size <= state.options.finishedMax) return;
  }
}

function beginActivity({ state, out }: Turn, run: SagaRun, activity: Activity, limit: number): number {
  const ticket = state.nextTicket++;
  state.activities.set(ticket, activity);
  run.tickets[activity.step] = ticket;
  if (limit !== Infinity) out.setTimer(ticket, limit as Ticks);
  return ticket;
}

function endActivity({ state, out }: Turn, run: SagaRun, step: number): void {
  const ticket = run.tickets[step];
  if (ticket === undefined) return;
  run.tickets[step] = undefined;
  state.activities.delete(ticket);
  out.cancelTimer(ticket);
}

function policyOf({ state }: Turn, { latest }: SagaRun, step: number, phase: Phase): RetryPolicy {
  return state.options.plans.find(({ version }) => version === latest.version)?.steps[step]?.[phase] as RetryPolicy;
}

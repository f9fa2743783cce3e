/**
 * The saga orchestrator (Garcia-Molina and Salem: Sagas, SIGMOD 1987), with backward recovery.
 *
 * Either every action of a saga completes, or every action that may have taken effect is compensated, in reverse order.
 * The log is a write-ahead log: no step is invoked, and no event or reply is sent, until the record that causes it is
 * durable. Invocations are at least once, so participants deduplicate them by key (see `barrier.ts`).
 *
 * The host must give the core exclusive use of the log, and fail the writes of an earlier orchestrator.
 */
import { assertOption, type Core, type Event, type RequestId, unreachable } from '@troupe/protocol';
import { RECOVERY_TIMING } from '@troupe/protocol/internal';
import { invokeDue, onOutcome, onShutdown, onTimeout } from './attempts.ts';
import type { SagaErrorCode } from './errors.ts';
import type { SagaPlan } from './plan.ts';
import { isFinished, mustMatchPlan, newRecord, type SagaRecord, type StepRecord } from './record.ts';
import { onStart, runFirstSuspects, runOtherSuspects, SUSPECT_TIMER } from './recovery.ts';
import { SAGA_RULES, type SagaRules } from './rules.ts';
import type { Orchestrator, OrchestratorState, PendingWrite, SagaReply, SagaRequest, SagaRun } from './shape.ts';
import { afterCancel, changeSteps } from './transitions.ts';
import { activityOf, endActivity, type Turn, write } from './turn.ts';

const NO_STEPS: readonly number[] = [];

/**
 * Creates the orchestrator core. Its `init` throws TROUPE_SAGA_DEFINITION_CHANGED if the version of an unfinished saga
 * now has other steps. A saga whose version has no plan is set aside: it stays in the log unchanged.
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
      dispatch(turn, event);
      if (state.onProbation.length > 0 && !state.isHalted) runOtherSuspects(turn);
    },
  };
}

function dispatch(turn: Turn, event: Event<Orchestrator>): void {
  switch (event.kind) {
    case 'start':
      return onStart(turn);
    case 'request':
      if (event.request.kind === 'shutdown') return onShutdown(turn, event.request.phase);
      return onRequest(turn, event.id, event.request);
    case 'persisted':
      return onPersisted(turn, event.token);
    case 'persist-failed':
      // The record may or may not be in the log, so the state in memory can no longer be trusted.
      turn.state.isHalted = true;
      return;
    case 'replied':
      return onOutcome(turn, event.token, event.reply);
    case 'timeout':
      return event.timer === SUSPECT_TIMER ? runFirstSuspects(turn) : onTimeout(turn, event.timer);
    default:
      return unreachable(event);
  }
}

function init(options: Orchestrator['Options'], durable: Orchestrator['Durable'] | undefined): OrchestratorState {
  assertOption(options.plans.length > 0, 'at least one plan', options.plans.length);
  assertOption(options.finishedMax >= 1, 'finishedMax to be at least 1', options.finishedMax);
  const runs = new Map<string, SagaRun>();
  const finished = new Set<string>();
  const setAside = new Set<string>();
  const sagas = [...(durable?.values() ?? [])].sort((a, b) => a.updatedAt - b.updatedAt);
  for (const saga of sagas) {
    const plan = options.plans.find(({ version }) => version === saga.version);
    if (isFinished(saga.status)) finished.add(saga.id);
    else if (plan === undefined) setAside.add(saga.id);
    else mustMatchPlan(saga, plan);
    const resumed = saga.steps.flatMap(({ status }, at) => (status === 'running' || status === 'parked' ? [at] : []));
    runs.set(saga.id, { latest: saga, stored: saga, write: -1, tickets: [], resumed });
  }
  return {
    options,
    timing: options.timing ?? RECOVERY_TIMING,
    // A log never becomes empty again, so its first saga fixes the prefix.
    keyPrefix: (sagas[0] ?? options).keyPrefix ?? '',
    runs,
    finished,
    setAside,
    activities: new Map(),
    onProbation: [],
    writes: new Map(),
    nextTicket: 0,
    shutdown: null,
    isHalted: false,
  };
}

function onRequest(turn: Turn, request: RequestId | null, body: SagaRequest): void {
  const { state, out, now } = turn;
  const reject = (code: SagaErrorCode): void => out.reply(request, { kind: 'rejected', code });
  const run = state.runs.get(body.id);
  if (body.kind === 'start') {
    if (run?.stored !== undefined) return out.reply(request, { kind: 'stored' });
    if (run !== undefined) return void (request !== null && state.writes.get(run.write)?.requests.push(request));
    if (body.firstSentAt !== undefined && mayHaveForgotten(state, body.firstSentAt))
      return reject('TROUPE_SAGA_OUTCOME_UNKNOWN');
    const unfinished = state.runs.size - state.finished.size - state.setAside.size;
    if (unfinished >= state.options.unfinishedMax) return reject('TROUPE_SAGA_OVERLOADED');
    const latest = newRecord(body.id, body.data, state.options.plans[0] as SagaPlan, now, state.keyPrefix);
    const started: SagaRun = { latest, stored: undefined, write: -1, tickets: [], resumed: NO_STEPS };
    state.runs.set(body.id, started);
    return write(turn, started, latest, [{ kind: 'started', id: body.id, at: now }], request);
  }
  if (run === undefined) return reject('TROUPE_SAGA_NOT_FOUND');
  if (state.setAside.has(body.id)) return reject('TROUPE_SAGA_DEFINITION_CHANGED');
  if (body.kind === 'cancel') return onCancel(turn, request, run);
  const { latest } = run;
  const isNamed = ({ name }: StepRecord): boolean => body.step === null || name === body.step;
  if (!latest.steps.some(isNamed)) return reject('TROUPE_SAGA_UNKNOWN_STEP');
  const isTarget = (step: StepRecord): boolean => step.status === 'parked' && isNamed(step);
  if (!latest.steps.some(isTarget)) return reject('TROUPE_SAGA_NOT_PARKED');
  const isAction = latest.failure === null;
  let next: SagaRecord;
  if (body.kind === 'resolve') {
    const resolved = changeSteps(latest, isTarget, { status: 'compensated' });
    next = isAction ? afterCancel(resolved) : { ...resolved, status: 'compensating' };
  } else if (isAction) next = { ...changeSteps(latest, isTarget, { status: 'running' }), status: 'running' };
  else next = { ...changeSteps(latest, isTarget, { status: 'compensating', failures: 0 }), status: 'compensating' };
  write(turn, run, next, [], request);
}

/** Returns whether a saga that finished after this time can have been forgotten. */
function mayHaveForgotten({ options, finished, runs }: OrchestratorState, time: number): boolean {
  const [oldest] = finished;
  return finished.size >= options.finishedMax && (runs.get(oldest as string) as SagaRun).latest.updatedAt >= time;
}

/** Aborts the actions in flight. A compensation must not overtake them, so it waits for their ends or their timeouts. */
function onCancel(turn: Turn, request: RequestId | null, run: SagaRun): void {
  const { state, out } = turn;
  const { latest } = run;
  const hasAction = latest.steps.some(({ status }) => status === 'running');
  if (hasAction || (latest.failure === null && latest.status !== 'completed')) {
    const mayCompensate = latest.steps.some(({ hasCompensation, status }) => hasCompensation && status !== 'pending');
    run.tickets.forEach((token, step) => {
      const activity = activityOf(state, run, step);
      if (activity?.kind !== 'action') return;
      out.request({ kind: 'abort', token: token as number, reason: 'cancel' });
      if (mayCompensate) activity.isCancelled = true;
      else endActivity(turn, run, step);
    });
    write(turn, run, afterCancel(latest), [], request);
  } else if (latest === run.stored) out.reply(request, cancelReply(latest));
  else if (request !== null) ((state.writes.get(run.write) as PendingWrite).cancels ??= []).push(request);
}

function cancelReply({ status }: SagaRecord): SagaReply {
  return status === 'completed' ? { kind: 'rejected', code: 'TROUPE_SAGA_COMPLETED' } : { kind: 'stored' };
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
  if (written.cancels !== null) for (const request of written.cancels) out.reply(request, cancelReply(written.saga));
  if (isFinished(run.stored.status)) retire(turn, written.id);
  else invokeDue(turn, run);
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

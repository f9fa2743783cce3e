/** Predicts how a run advances: the turns of its function, the work that they start, and its compensation. */
import { LIMITS, OTHER_TICKS, sizeOf } from '../program.ts';
import { ReferenceAttempt } from './attempt.ts';
import { ambiguousIf } from './event-queue.ts';
import { AWAITS_OTHER, type End, ReferenceFunction } from './function.ts';
import {
  type Decisions,
  type Entry,
  type Failure,
  failure,
  historyOf,
  isExpected,
  type Outcome,
  type Turn,
} from './history.ts';
import { isTimer, type Operation } from './promises.ts';
import type { Pending, ReferenceRun } from './run.ts';

/** Returns whether the run can immediately proceed again. */
export function proceed(run: ReferenceRun): boolean {
  const { generation, applied, workflow } = run;
  if (!run.ending && !workflow.slots.admits(run)) return false;
  const fetched = run.pending.filter(({ unfetched }) => unfetched);
  ambiguousIf(fetched.length > (run.retried.reopens ? 0 : 1), 'several outputs are fetched');
  for (const { index, unfetched } of fetched) run.settle({ index, value: unfetched });
  if (run.retried.reopens && run.turns[applied - 1]?.decisions) run.applied--;
  run.retried.reopens = false;
  const current = (run.function ??= replayed(run, () => parkLater(run)));
  const mayHaveStarted = run.ending ? [] : runTurns(run, current);
  if (run.generation === generation) {
    run.applied = Math.max(run.applied, applied);
    if (run.ending) compensate(run, current);
    if (run.isActive && run.generation === generation) startWork(run, current);
  }
  ambiguousIf(
    mayHaveStarted.some(({ dueAt }) => dueAt <= run.now),
    'work may start between two turns',
  );
  return run.function === undefined;
}

/** Predicts what the check before a deployment reports. */
export function preflight(run: ReferenceRun): string | undefined {
  const current = replayed(run, () => {});
  const isLeft = ({ index = 0 }: Entry): boolean =>
    index < (run.ending?.undoneFrom ?? Infinity) || run.pending[0]?.index === ~index;
  const missing = undoable(run, current).find((entry) => isLeft(entry) && !current.canUndo(entry.index as number));
  const finding = (outcome: string, step: string | undefined, level = run.parked ? 'warning' : 'error'): string =>
    `${level} It ${run.parked ? 'is parked, and ' : ''}would ${outcome}${step ? ` at '${step}'` : ''}`;
  if (run.ending) return missing && finding('park', missing.name);
  for (const turn of run.turns.slice(run.applied)) if (!current.problem && !current.end) current.apply(turn, turn.at);
  const { problem, end: { error } = {} } = current;
  if (problem) return finding('park', problem.step);
  if (error && !isExpected(error)) return finding(parksOn(run, error) ? 'park' : 'fail', error.step);
  return missing && finding('park, if it had to be undone,', missing.name, 'warning');
}

function replayed(run: ReferenceRun, onAwaitsOther: () => void): ReferenceFunction {
  const { id, workflow } = run;
  const made = new ReferenceFunction({
    programs: workflow.programs,
    deployment: workflow.deployment,
    childId: (name) => `${id}/${name}~`,
    onAwaitsOther,
  });
  made.replay(run.turns.slice(0, run.applied));
  return made;
}

/** A function that awaits something else is noticed when it continues. */
function parkLater(run: ReferenceRun): void {
  const { queue } = run.workflow;
  queue.at(run.now + OTHER_TICKS, () => {
    if (!run.function?.awaitsOther || run.function.problem) return;
    queue.access(run.id);
    run.function.problem = AWAITS_OTHER;
    run.change();
  });
}

/** Returns the work that may have started before the last turn, because a run can save after any turn. */
function runTurns(run: ReferenceRun, current: ReferenceFunction): Pending[] {
  const due: Pending[] = [];
  for (let count = 0; !current.problem; count++) {
    const isNew = run.turns.at(-1)?.at === run.now;
    if (run.applied === run.turns.length) run.fireTimers(1);
    const turn = run.turns[run.applied];
    if (turn === undefined) return due;
    if (count > 0) run.busyAt = run.now;
    if (count > 0 || isNew) due.push(...startable(run));
    const decisions = current.apply(turn, turn.decisions?.time ?? run.now);
    if (current.problem) break;
    if (!isAccepted(run, current, turn)) {
      run.function = undefined;
      return due;
    }
    record(run, current, turn, decisions);
    if (current.end === undefined) continue;
    end(run, current.end);
    return due;
  }
  run.park(current.problem as Failure);
  return due;
}

const parksOn = ({ workflow }: ReferenceRun, error: Failure): boolean =>
  (workflow.settings.parkOnError ?? true) && !isExpected(error);

function isAccepted(run: ReferenceRun, current: ReferenceFunction, turn: Turn): boolean {
  const { error, output, source = -1 } = current.end ?? {};
  const cause = run.turns[source]?.input as Outcome | undefined;
  if (error && (cause?.isUnstorable || parksOn(run, error))) {
    const { error: failed, attempts } = cause ?? (turn.input as Outcome);
    const isRetried = (cause ? source : run.applied) < run.retried.turns;
    ambiguousIf(
      isRetried && failed && attempts && cause !== turn.input,
      'a retry may repeat a step whose error was awaited later, or replaced',
    );
    if (cause !== turn.input || !cause.attempts || run.applied >= run.retried.turns) run.park(error);
    else {
      ambiguousIf(turn.decisions, 'a recorded turn is annulled');
      turn.isVoid = true;
      run.applied++;
      run.pending.push({ ...pendingOf(current.promises.all[cause.index] as Operation, 0), starts: cause.attempts });
    }
    return false;
  }
  if (sizeOf(output) <= LIMITS.result) return true;
  run.park(failure('TOO_LARGE'));
  return false;
}

function record(
  run: ReferenceRun,
  { promises: { all }, trace }: ReferenceFunction,
  turn: Turn,
  decisions: Decisions,
): void {
  const added = all.slice(all.length - decisions.calls.length + (turn.decisions?.calls.length ?? 0));
  turn.decisions = decisions;
  run.applied++;
  if (trace.length > 0) run.progress = [...trace];
  for (const each of added.filter(({ call }) => call.kind !== 'random'))
    run.pending.push(pendingOf(each, isTimer(each.call) ? run.now + (each.call.ticks ?? Infinity) : 0));
  for (const [index, change] of decisions.changes) {
    const [operation, pending] = [all[index] as Operation, run.pending.find((each) => each.index === index)];
    if (change === 'aborted') abort(run, pending);
    else if (change !== 'pending') run.pending = run.pending.filter((each) => each !== pending);
    else if (pending === undefined) run.pending.push(pendingOf(operation, operation.dueAt));
  }
}

function abort(run: ReferenceRun, pending: Pending | undefined): void {
  const error = failure('CANCELLED');
  if (pending?.childId && pending.starts > 0) run.workflow.stopChild(pending, 'cancelled');
  else if (pending) run.giveUp(pending, error, error);
}

function end(run: ReferenceRun, { error, next, output }: End): void {
  if (error !== undefined) return run.unwind('failed', error);
  for (const each of run.pending) run.workflow.stopChild(each, 'cancelled');
  if (next === undefined) return run.finish(output);
  for (const { attempt } of run.pending.splice(0)) attempt?.abort();
  run.beginGeneration(next, run.unread);
}

const undoable = (run: ReferenceRun, current: ReferenceFunction): Entry[] =>
  historyOf(run.turns).filter(
    ({ index = -1, hasUndo, hasNoEffect }) => !hasNoEffect && (hasUndo || current.canUndo(index)),
  );

function compensate(run: ReferenceRun, current: ReferenceFunction): void {
  const ending = run.ending as NonNullable<ReferenceRun['ending']>;
  for (const each of run.pending)
    if (each.kind !== 'compensation' && !each.attempt && !(each.childId && each.starts > 0)) run.giveUp(each);
  if (run.pending.length > 0) return;
  const { index, name = '' } =
    undoable(run, current).findLast((each) => (each.index as number) < ending.undoneFrom) ?? {};
  if (index === undefined) return run.finish();
  ending.undoneFrom = index;
  run.add({ type: 'compensation', index: ~index, name });
  run.pending.push({ index: ~index, kind: 'compensation', name, dueAt: 0, starts: 0, failures: 0 });
}

function startable({ pending, now }: ReferenceRun): Pending[] {
  return pending.filter((each) => each.dueAt <= now && !isTimer(each));
}

function startWork(run: ReferenceRun, current: ReferenceFunction): void {
  const { all } = current.promises;
  for (const pending of startable(run)) {
    const { index, kind, name } = pending;
    if (kind === 'compensation' && !current.canUndo(~index)) {
      ambiguousIf(current.awaitsOther, 'a run has two reasons to park');
      return run.park(current.problem ?? failure('NONDETERMINISTIC', name));
    }
    const { call } = all[Math.max(index, ~index)] as Operation;
    pending.starts++;
    pending.dueAt = Infinity;
    const result = index < 0 ? undoable(run, current).find((each) => each.index === ~index)?.value : call.result;
    if (kind === 'child') run.workflow.beginChild(run, pending, call);
    else pending.attempt = new ReferenceAttempt(run, pending, call, String(result));
  }
}

function pendingOf({ index, recorded: { kind, name, childId } }: Operation, dueAt: number): Pending {
  return { index, kind: kind as Pending['kind'], name, childId, dueAt, starts: 0, failures: 0 };
}

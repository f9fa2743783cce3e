/** Undoes the operations of a run that has failed or was cancelled. */

import { isAbandoned } from '@troupe/entity/internal';
import { assertDefined } from '@troupe/protocol';
import { runCompensation } from '@troupe/service-kit/internal';
import { storeError, workflowError } from '../errors.ts';
import type { Execution } from '../execution/execution.ts';
import type { StepAttempt } from '../flow.ts';
import { counterpart, type Entry, entriesOf, type Turn } from '../history.ts';
import type { Pending } from '../run-state.ts';
import { awaitsAborted } from './aborted-attempts.ts';
import type { AttemptPlan } from './attempt.ts';
import type { Run } from './run.ts';
import { giveUp, isInFlight } from './steps.ts';

/** Waits for the steps and children in flight, and then compensates one operation at a time. */
export function compensate(run: Run, turns: Turn[]): void {
  const { state } = run;
  const ending = assertDefined(state.ending, 'the reason for compensating a run');
  for (const each of [...state.pending])
    if (each.kind !== 'compensation' && !isInFlight(each) && !(each.child && each.starts > 0))
      giveUp(run, each, undefined);
  if (state.pending.length > 0) return;
  const next = undoable(run, turns).findLast(({ index }) => (index as number) < ending.undoneFrom);
  if (next === undefined) return run.finish(undefined);
  if (awaitsAborted(run)) return;
  ending.undoneFrom = next.index as number;
  const index = counterpart(ending.undoneFrom);
  run.add({ type: 'compensation', index });
  state.pending.push({ index, kind: 'compensation', name: next.name, dueAt: 0, starts: 0, failures: 0 });
}

function undoable({ memory }: Run, turns: Turn[]): Entry[] {
  return (memory.undoable ??= entriesOf(turns).filter(
    ({ needsCompensation, index = -1 }) =>
      needsCompensation ?? memory.execution?.operations.all[index]?.action.compensate,
  ));
}

/** Returns the code of a step or a compensation, or parks the run if the function no longer has it. */
export function planOf(
  run: Run,
  { index, kind, name }: Pending,
  execution: Execution,
  turns: Turn[],
): AttemptPlan | undefined {
  const action = execution.operations.all[kind === 'step' ? index : counterpart(index)]?.action ?? {};
  const { policy, heartbeatTimeout, compensate: undo, compensationPolicy } = action;
  if (kind === 'step' && action.run && policy)
    return { call: action.run, policy, heartbeatTimeout, isPermanent: !undo };
  if (undo && compensationPolicy) {
    const { bytes } = undoable(run, turns).find((each) => each.index === counterpart(index)) as Entry;
    const call = (context: StepAttempt): unknown => {
      // This code must not read `context.signal`: an attempt that has done so is repeated after a failed save.
      const signal = {
        get aborted() {
          return isAbandoned(context.ctx);
        },
      };
      return runCompensation(run.kernel, context.key, signal, () =>
        undo(Object.assign(context, { result: bytes && run.decode(bytes) })),
      );
    };
    return { call, policy: compensationPolicy, heartbeatTimeout };
  }
  const message = `The code has no compensation for '${name}'. Restore it, and retry the run.`;
  return void run.park(
    execution.problem ?? storeError(workflowError('TROUPE_WORKFLOW_NONDETERMINISTIC', message), name),
  );
}

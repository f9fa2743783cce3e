/** The messages between a run and its children. */

import type { EntityContext } from '@troupe/entity';
import { hasOutboxRoom, kernelOf, tellReliably } from '@troupe/entity/extension';
import { isTroupeError } from '@troupe/protocol';
import { storeError } from '../errors.ts';
import type { Execution } from '../execution/execution.ts';
import { encodeThrown } from '../limits.ts';
import { type ChildOutcome, failureOf, type Parent, type Pending, runRef } from '../run-state.ts';
import { slotsForChild } from '../slots.ts';
import type { Run } from './run.ts';

function asParent({ definition, ctx, state: { startedAt, generation } }: Run, index: number): Parent {
  return { workflow: definition.name, id: ctx.key, startedAt, index, ...(generation && { generation }) };
}

export function startChildren(run: Run, { operations }: Execution): void {
  for (const pending of run.state.pending) {
    const { child, index, starts } = pending;
    if (child === undefined || starts > 0) continue;
    if (!hasOutboxRoom(run.ctx)) return run.continueIn();
    const { action, command } = operations.all[index] ?? {};
    const message = {
      input: action?.childInput,
      parent: asParent(run, index),
      isDetached: command?.isDetached,
      ...(!command?.isDetached && slotsForChild(run)),
    };
    tellReliably(run.ctx, runRef(run.kernel, child.workflow, child.id), 'begin', message);
    pending.starts = 1;
    pending.dueAt = null;
  }
}

/** A detached child ignores the message, because it has no parent. */
export function endChildren(
  run: Run,
  kind: 'cancel' | 'terminate',
  among: readonly Pending[] = run.state.pending,
): void {
  for (const { child, index, starts } of among)
    if (child !== undefined && starts > 0)
      tellReliably(run.ctx, runRef(run.kernel, child.workflow, child.id), kind, asParent(run, index));
}

/** Tells the parent how this run has ended. */
export function notifyParent(run: Run): void {
  const { state, ctx, definition } = run;
  const { parent, output: value, hasLargeOutput, status } = state;
  if (parent === undefined) return;
  const error =
    status === 'completed' ? undefined : failureOf(definition.name, ctx.key, state, (bytes) => run.decode(bytes));
  const failure = error && { error: storeError(error), thrown: encodeThrown(error) };
  answer(ctx, parent, { value, hasLargeOutput, ...failure });
}

/** Ends the operation of a parent that waits for the run of `ctx`. */
export function answer(ctx: EntityContext, parent: Parent, outcome: ChildOutcome): void {
  tellReliably(ctx, runRef(kernelOf(ctx), parent.workflow, parent.id), 'childEnded', { parent, ...outcome });
}

/** Ends a child whose output was too large for its message. */
export async function fetchOutput(run: Run, { index, name, child }: Pending): Promise<void> {
  if (run.isFull) return run.continueIn(0);
  const { workflow, id } = child as NonNullable<Pending['child']>;
  try {
    run.settle({ type: 'outcome', index, value: await runRef(run.kernel, workflow, id).ask.output() });
  } catch (err) {
    if (!isTroupeError(err, 'TROUPE_WORKFLOW_NOT_FOUND')) {
      run.ctx.log.warn({ step: name, err }, 'the output of a child could not be read, and will be read again');
      return run.continueIn();
    }
    run.settle({ type: 'outcome', index, error: storeError(err, name), isUnstorable: true });
  }
  if (run.state.pending.some(({ hasLargeOutput }) => hasLargeOutput)) run.continueIn(0);
}

/**
 * The begins and events that a run cannot take. A call gets an error. A stored message has no caller, and no call could
 * list it if it were set aside in the run. It goes back to the entity that sent it, or else becomes a parked run.
 */

import type { EntityContext } from '@troupe/entity';
import { decodeOn, kernelOf, tellReliably } from '@troupe/entity/extension';
import { handlesMessage, hasWaitingMessages, outOfOrder, returnToSender } from '@troupe/entity/internal';
import { isTroupeError } from '@troupe/protocol';
import { storeError } from '../errors.ts';
import { idWithSuffix } from '../limits.ts';
import { type RunProtocol, type RunState, runRef } from '../run-state.ts';
import { idConflict, mustHaveInput } from '../same-input.ts';
import { reportToSchedule } from '../schedules.ts';
import { answer } from './children.ts';

type Begin = Parameters<RunProtocol['begin']>[0];
type Event = Parameters<RunProtocol['event']>[0];

/** Keeps a call from taking the id of a begin that another caller has staged, and already acknowledged. */
export async function mustNotOvertake(ctx: EntityContext): Promise<void> {
  if (await hasWaitingMessages(ctx)) throw outOfOrder();
}

export function rejectEvent(ctx: EntityContext, error: Error, event: Event): void {
  if (!handlesMessage(ctx)) throw error;
  if (event.sender === undefined) return ctx.log.warn({ err: error }, 'a message to a run was dropped');
  returnToSender(ctx, event.sender, { kind: 'event', payload: event, blocksErase: false }, error);
}

/** Handles a begin for a run that exists. */
export async function beginAgain(workflow: string, state: RunState, begin: Begin, ctx: EntityContext): Promise<void> {
  const { input, parent, schedule, sender } = begin;
  const { key: id } = ctx;
  // The message of a parent, a schedule or an entity arrives once, so the existing run is not the one that it asks for.
  if (schedule !== undefined) return reportToSchedule(ctx, workflow, schedule);
  const inUse = (): Error => idConflict(workflow, id, 'was started by another call, and its retention has not ended');
  if (parent !== undefined) return answer(ctx, parent, { error: storeError(inUse()) });
  if (sender !== undefined) {
    const error = inUse();
    if (!handlesMessage(ctx)) throw error;
    return returnToSender(ctx, sender, { kind: 'begin', payload: begin, blocksErase: true }, error);
  }
  const kernel = kernelOf(ctx);
  const range = (prefix: string, after?: string) => ctx.items.range({ prefix, after });
  try {
    await mustHaveInput({ workflow, id, input }, { state, range }, (bytes) => decodeOn(kernel, 'workflow', bytes));
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_WORKFLOW_ID_CONFLICT') || !handlesMessage(ctx)) throw error;
    const reason = 'exists with another input, so this run got another id. Retry this run to start it, or terminate it';
    const conflict = storeError(idConflict(workflow, id, reason, 'Give each run its own id.'));
    // A repeat of this begin gets the same id.
    const copy = runRef(kernel, workflow, idWithSuffix(`${id}/conflict`, `${state.startedAt} ${id}`, input));
    tellReliably(ctx, copy, 'begin', { input, conflict } satisfies Begin);
  }
}

/**
 * Keeps a deduplication id that contains the `uniqueKey` of a workflow's step for as long as that step can run again. When
 * its window has ended, the queue asks the run in the background, because the workflow may have no host.
 */

import type { EntityContext } from '@troupe/entity';
import { kernelOf } from '@troupe/entity/extension';
import { askEntity, findRepeatable, type StepId } from '@troupe/entity/internal';
import { threshold } from '@troupe/protocol/internal';
import { KEYS, queueTime, type RememberedId, type Settings, type State } from '../data/format.ts';

/** The name of the background work. */
export const STEP_CHECK = 'step-ids';
/** The most ids in one check, whose renewals must fit in one save. */
const CHECK_MAX = threshold('queue.step-ids.checkMax', 256, [1, 2, 5]);
/** The time until a kept id is checked again, in milliseconds. */
const RENEWAL = 3_600_000;

export interface ExpiredId {
  readonly key: string;
  readonly id: string;
  readonly step: StepId | undefined;
}

export type CheckedId = readonly [id: string, isKept: boolean];

export function checkStepIds({ name }: Settings, expired: readonly ExpiredId[], ctx: EntityContext): void {
  const page = expired.slice(0, CHECK_MAX.value);
  ctx.background(STEP_CHECK, async (task) => {
    const kept = await findRepeatable(kernelOf(task), page, ({ step }) => step);
    const payload = page.map((each): CheckedId => [each.id, kept.has(each)]);
    if (task.signal.aborted) return;
    // After a failure, the next admission checks them again.
    await askEntity(kernelOf(task), { type: `queue:${name}`, key: '', kind: 'settleStepIds', payload }).catch(() => {});
  });
}

export async function settleStepIds(state: State, checked: readonly CheckedId[], ctx: EntityContext): Promise<void> {
  const expiresAt = queueTime(state, ctx.now()) + RENEWAL;
  const settle = async ([id, isKept]: CheckedId): Promise<void> => {
    const known = await ctx.items.get<RememberedId>(KEYS.id(id));
    if (known?.[3] === undefined) return;
    ctx.items.delete(KEYS.expiry(known[2], id));
    if (!isKept) return ctx.items.delete(KEYS.id(id));
    ctx.items.put(KEYS.id(id), known.with(2, expiresAt));
    ctx.items.put(KEYS.expiry(expiresAt, id), id);
  };
  await Promise.all(checked.map(settle));
}

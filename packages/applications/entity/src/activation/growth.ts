/**
 * Limits growth while a member of the Raft store is out of memory. The store itself accepts every save, because a failed
 * save would cost the whole shard. Instead, a handler that adds data is rolled back, and the others continue.
 */

import { memoryFull } from '@troupe/service-kit/internal';
import type { Step, Work } from '../delivery/work.ts';
import type { Activation } from './activation.ts';
import type { CallContext } from './call-context.ts';
import { tryEncode } from './working-state.ts';

/** A state may grow by this much, so that a number can change its encoding. */
const SLACK_BYTES = 8;

/** Call it before a handler's changes are committed. @throws TROUPE_SERVICE_MEMORY_FULL */
export function mustNotGrow(
  activation: Activation,
  work: Work,
  { kind, isMessage = false }: Step<CallContext>,
  ctx: CallContext,
): void {
  const { type, contents, surroundings } = activation;
  // Without its `activated` hook, an entity could not be read or erased.
  if (!type.durable || ctx.isErased || activation.phase === 'activating' || work.origin?.isCompensation) return;
  const isLimited =
    activation.namespace === 'entity' || type.hooks.addsWork?.({ kind, isMessage, isNew: contents.isBlank });
  if (!isLimited) return;
  const state = tryEncode(activation.state.value);
  const isLarger = contents.isBlank
    ? Buffer.compare(state, contents.state) !== 0
    : state.length > contents.state.length + SLACK_BYTES;
  // A handler may report a deletion in an event.
  const addsEvents = ctx.hasEvents && ctx.itemBalance === 0 && state.length >= contents.state.length;
  if (isLarger || addsEvents || ctx.itemBalance > 0 || ctx.pendingReminders.length > contents.reminders.length)
    throw memoryFull(surroundings.name, surroundings.fullMembers, 'entity');
}

/** The queue's side of its intake. It admits the messages in order, and deletes their items in the same save. */

import type { EntityContext } from '@troupe/entity';
import { activationOf, kernelOf } from '@troupe/entity/extension';
import {
  callStaging,
  expectItems,
  hasIntake,
  INTAKE_MARKER,
  INTAKE_PREFIX,
  inboxLength,
  messageOfStaged,
} from '@troupe/entity/internal';
import { threshold } from '@troupe/protocol/internal';
import { createError } from '@troupe/service-kit';
import type { Settings, State } from '../data/format.ts';
import { type IntakeValue, ITEM_MESSAGES_MAX, intakeKey, parseIntakeKey } from '../data/intake.ts';
import type { NewMessage } from '../data/new-message.ts';
import { type AppendedMessage, admitAppended } from './admission.ts';

/** One handler reads about this many messages. */
const PAGE = threshold('queue.intake.page', 512, [1, 2, 5]);

/** For each activation: the position that its next `count` reliable messages must follow. */
const barriers = new WeakMap<object, { readonly position: number; count: number }>();

/**
 * Admits the next page of the intake.
 *
 * @param upTo A position that has been appended, or 0.
 * @returns whether more messages may be waiting
 */
export async function takeIntake(settings: Settings, state: State, upTo: number, ctx: EntityContext): Promise<boolean> {
  if (!expectItems(ctx)) return false;
  const { position = 0, marker } = state.intake ?? {};
  const from = intakeKey(position + 1);
  const end = position + PAGE.value;
  let items = await ctx.items.range<IntakeValue>({ from, before: intakeKey(end + ITEM_MESSAGES_MAX), limit: 1_000 });
  // Items that were deleted by hand must not hide the later ones.
  if (items.length === 0 && upTo > position)
    items = await ctx.items.range<IntakeValue>({ from, before: `${INTAKE_PREFIX}:`, limit: 1 });
  const waiting = items.flatMap(([key, value]) => messagesOf(key, value)).filter((each) => each.position > position);
  if (waiting.length === 0) return false;
  const count = await admitAppended(settings, state, waiting, ctx);
  const reached = waiting[count - 1]?.position ?? position;
  const taken = items.map(([key]) => key).filter((key) => parseIntakeKey(key)[0] <= reached);
  for (const key of taken) ctx.items.delete(key);
  state.intake = { position: reached, marker: taken.length > 0 ? taken.at(-1) + INTAKE_MARKER : marker };
  if (taken.length > 0) ctx.items.put(state.intake.marker as string, null);
  if (taken.length > 0 && marker !== undefined) ctx.items.delete(marker);
  return count < waiting.length || reached >= end || reached < upTo;
}

/** Admits the intake of a queue that has been moved from PostgreSQL to a store where nothing polls it. */
export async function takeMovedIntake(settings: Settings, state: State, ctx: EntityContext): Promise<void> {
  if (await takeIntake(settings, state, 0, ctx)) ctx.remind('takeMovedIntake', 0);
  else ctx.cancelReminder('takeMovedIntake');
}

export const hasMovedIntake = (ctx: EntityContext): boolean =>
  ctx.reminders().some(({ name }) => name === 'takeMovedIntake');

/**
 * Admits the messages that were committed before an entity sent `message`. One read covers the whole inbox.
 *
 * @throws TROUPE_ENTITY_STORE_UNAVAILABLE, so that the message is retried, if it would overtake one with its ordering key
 */
export async function takeEarlier(
  settings: Settings,
  state: State,
  message: NewMessage,
  ctx: EntityContext,
): Promise<void> {
  const [kernel, activation] = [kernelOf(ctx), activationOf(ctx)];
  let isBehind = hasMovedIntake(ctx);
  if (hasIntake(kernel)) {
    let barrier = barriers.get(activation);
    if (barrier === undefined || barrier.count <= 0) {
      const count = inboxLength(ctx);
      barrier = { position: await callStaging(kernel, 'queue', 'collect', `queue:${settings.name}`), count };
      barriers.set(activation, barrier);
    }
    const { position } = barrier;
    const hasReached = (): boolean => (state.intake?.position ?? 0) >= position;
    isBehind = !hasReached() && (await takeIntake(settings, state, position, ctx)) && !hasReached();
    if (!isBehind || message.key === undefined) barrier.count--;
  }
  if (!isBehind || message.key === undefined) return;
  const text = `'${settings.name}' is still reading earlier messages from its store.`;
  throw createError('TROUPE_ENTITY_STORE_UNAVAILABLE', text);
}

export function messagesOf(key: string, value: IntakeValue): AppendedMessage[] {
  const [position, id] = parseIntakeKey(key);
  if (!('messages' in value))
    return [{ message: messageOfStaged(value) as NewMessage, position, id, isAcknowledged: false }];
  return value.messages.map((message, index) => {
    const later = value.messages.length - 1 - index;
    return { message, position: position - later, id: id - 2 * later, isAcknowledged: true };
  });
}

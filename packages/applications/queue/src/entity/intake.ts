/** The queue's side of its intake. It admits the messages in order, and deletes their items in the same save. */

import type { EntityContext } from '@troupe/entity';
import { expectItems, INTAKE_MARKER, INTAKE_PREFIX, messageOfStaged } from '@troupe/entity/internal';
import { assert } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { createError } from '@troupe/service-kit';
import type { Settings, State } from '../data/format.ts';
import { type IntakeValue, ITEM_MESSAGES_MAX, intakeKey, parseIntakeKey } from '../data/intake.ts';
import type { NewMessage } from '../data/new-message.ts';
import { type AppendedMessage, admitAppended } from './admission.ts';

/** One handler reads about this many messages. */
const PAGE = threshold('queue.intake.page', 512, [1, 2, 5]);
/** The other reminders of a queue have the names of its schedules, which cannot be empty. */
const REMINDER = '';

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
  const before = intakeKey(end + ITEM_MESSAGES_MAX);
  let items = await ctx.items.range<IntakeValue>({ from, before, limit: PAGE.value });
  // Items that were deleted by hand must not hide the later ones.
  if (items.length === 0 && upTo > position)
    items = await ctx.items.range<IntakeValue>({ from, before: `${INTAKE_PREFIX}:`, limit: 1 });
  const waiting = items.flatMap(([key, value]) => messagesOf(key, value)).filter((each) => each.position > position);
  if (waiting.length === 0) return false;
  const isOrdered = waiting.every((each, index) => each.position > (waiting[index - 1]?.position ?? 0));
  if (!isOrdered)
    throw createError(
      'TROUPE_ENTITY_STORE_UNAVAILABLE',
      `The intake of '${settings.name}' has overlapping items. Restore it from a backup.`,
    );
  const count = await admitAppended(settings, state, waiting, ctx);
  const reached = waiting[count - 1]?.position ?? position;
  assert(reached > position, 'the cursor of an intake to advance');
  const taken = items.map(([key]) => key).filter((key) => parseIntakeKey(key)[0] <= reached);
  for (const key of taken) ctx.items.delete(key);
  state.intake = { position: reached, marker: taken.length > 0 ? taken.at(-1) + INTAKE_MARKER : marker };
  if (taken.length > 0) ctx.items.put(state.intake.marker as string, null);
  if (taken.length > 0 && marker !== undefined) ctx.items.delete(marker);
  return count < waiting.length || reached >= end || reached < upTo;
}

/** Admits the intake of a queue that has been moved from PostgreSQL to a store where nothing polls it. */
export async function takeMovedIntake(settings: Settings, state: State, ctx: EntityContext): Promise<void> {
  if (await takeIntake(settings, state, 0, ctx)) ctx.remind('takeMovedIntake', 0, { name: REMINDER });
  else ctx.cancelReminder(REMINDER);
}

export const hasMovedIntake = (ctx: EntityContext): boolean => ctx.reminders().some(({ name }) => name === REMINDER);

/** @throws TROUPE_ENTITY_STORE_UNAVAILABLE, so that an entity's message is retried if it must follow a moved intake */
export function mustNotOvertake({ name }: Settings, { key, deduplicationId }: NewMessage, ctx: EntityContext): void {
  if ((key ?? deduplicationId) !== undefined && hasMovedIntake(ctx))
    throw createError('TROUPE_ENTITY_STORE_UNAVAILABLE', `'${name}' is still reading earlier messages from its store.`);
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

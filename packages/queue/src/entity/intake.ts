/** The queue's side of its intake. It admits the messages in order, and deletes their items in the same save. */

import { clusterSupports } from '@troupe/actors/internal';
import type { EntityContext } from '@troupe/entity';
import { activationOf, encodeValue, kernelOf } from '@troupe/entity/extension';
import {
  callStaging,
  expectItems,
  hasIntake,
  INTAKE_MARKER,
  INTAKE_PREFIX,
  isRelayed,
  messageOfStaged,
  peekInbox,
} from '@troupe/entity/internal';
import { threshold } from '@troupe/protocol/internal';
import { createError } from '@troupe/service-kit';
import type { Settings, State } from '../data/format.ts';
import { type IntakeValue, ITEM_MESSAGES_MAX, intakeKey, noteKey, parseIntakeKey } from '../data/intake.ts';
import type { NewMessage } from '../data/new-message.ts';
import { type AppendedMessage, admitAppended } from './admission.ts';

/** One handler reads about this many messages. */
const PAGE = threshold('queue.intake.page', 512, [1, 2, 5]);
/** The most reliable messages that share a barrier. Producers with their deduplication ids wait for them. */
const BARRIER_MESSAGES = threshold('queue.intake.barrierMessages', 64, [1, 2, 5]);
/** The other reminders of a queue have the names of its schedules, which cannot be empty. */
const REMINDER = '';

/** The position that the next `count` reliable messages of an activation must follow. */
interface Barrier {
  readonly position: number;
  /** Whether they must also follow messages that were staged beside release 0.3. */
  readonly isBehindRelay: boolean;
  count: number;
}

const barriers = new WeakMap<object, Barrier>();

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
  if (await takeIntake(settings, state, 0, ctx)) ctx.remind('takeMovedIntake', 0, { name: REMINDER });
  else ctx.cancelReminder(REMINDER);
}

export const hasMovedIntake = (ctx: EntityContext): boolean => ctx.reminders().some(({ name }) => name === REMINDER);

/**
 * Admits the messages that were committed before an entity sent `message`.
 *
 * @throws TROUPE_ENTITY_STORE_UNAVAILABLE, so that the message is retried, if it would overtake one with its ordering key
 * or its deduplication id
 */
export async function takeEarlier(
  settings: Settings,
  state: State,
  message: NewMessage,
  ctx: EntityContext,
): Promise<void> {
  const [kernel, activation] = [kernelOf(ctx), activationOf(ctx)];
  const { key, deduplicationId } = message;
  const mayOvertake = (key ?? deduplicationId) === undefined;
  let isBehind = hasMovedIntake(ctx);
  if (hasIntake(kernel)) {
    let barrier = barriers.get(activation);
    if (barrier === undefined || barrier.count <= 0)
      barriers.set(activation, (barrier = await newBarrier(settings, ctx)));
    if (barrier.isBehindRelay && !mayOvertake && !isRelayed(ctx)) {
      barriers.delete(activation);
      throw stillReading(settings);
    }
    const { position } = barrier;
    const hasReached = (): boolean => (state.intake?.position ?? 0) >= position;
    isBehind = !hasReached() && (await takeIntake(settings, state, position, ctx)) && !hasReached();
    if (!isBehind || mayOvertake) barrier.count--;
    if (deduplicationId !== undefined) ctx.items.delete(noteKey(deduplicationId));
  }
  if (!isBehind || mayOvertake) return;
  throw stillReading(settings);
}

const stillReading = ({ name }: Settings): Error =>
  createError('TROUPE_ENTITY_STORE_UNAVAILABLE', `'${name}' is still reading earlier messages from its store.`);

/** Finds the end of the intake, and reserves the deduplication ids of the next reliable messages. */
async function newBarrier({ name }: Settings, ctx: EntityContext): Promise<Barrier> {
  const [kernel, type] = [kernelOf(ctx), `queue:${name}`];
  const next = peekInbox(ctx, BARRIER_MESSAGES.value) as NewMessage[];
  const keys = next.flatMap(({ deduplicationId: id }) => (id === undefined ? [] : noteKey(id)));
  const collect = (): Promise<number> => callStaging(kernel, 'queue', 'collect', type);
  // Beside release 0.3, the relay may never run out of messages.
  if (!clusterSupports(kernel, '0.4')) return { position: await collect(), isBehindRelay: false, count: next.length };
  const position = await (keys.length > 0
    ? callStaging(kernel, 'queue', 'reserve', type, keys, encodeValue('item', null))
    : callStaging(kernel, 'queue', 'collectAll', type));
  return { position: position ?? (await collect()), isBehindRelay: position === undefined, count: next.length };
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

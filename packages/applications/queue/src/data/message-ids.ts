/**
 * The ids of messages. On PostgreSQL they have several issuers, which cannot see each other's ids. Each has its own range:
 *
 * - Consecutive ids stay below `CLOCK_ID_MIN`.
 * - Above it, ids are times in microseconds. The database issues the odd ones, and the queue's owner the even ones.
 *
 * Releases up to 0.8 moved `lastId` to `ROLLBACK_ID_MIN` and counted in `lastClockId`. Release 0.3 continued from there.
 */

import type { EntityContext } from '@troupe/entity';
import { KEYS, type State } from './format.ts';

const CLOCK_ID_MIN = 2 ** 40;
/** Keeps ids in their range, even if the clock is centuries ahead. */
export const CLOCK_ID_MAX: number = 2 ** 52;
const ROLLBACK_ID_MIN = 2 ** 52 + 2 ** 51;

export const newestId = ({ lastId, lastClockId }: State): number => lastClockId ?? lastId;

/** Whether a message was already stored when `newestId` returned `newest`. */
export const isUpTo = (id: number, newest: number): boolean => id <= newest || id > ROLLBACK_ID_MIN;

/** Returns the owner's next id, which is at least `min`. */
export function nextId(state: State, min: number, hasIntake: boolean): number {
  const id = Math.max(newestId(state) + 1, min);
  return hasIntake && id > CLOCK_ID_MIN ? id + (id % 2) : id;
}

/** Records that a message has this id. */
export function useId(state: State, id: number): void {
  state.lastId = Math.max(newestId(state), id);
  if (state.lastClockId !== undefined) delete state.lastClockId;
}

/** Returns the id under which a message is stored. It differs if the message proved to be a duplicate after it got its id. */
export async function resolveAlias(id: number, { items }: EntityContext): Promise<number> {
  const isFromDatabase = id > CLOCK_ID_MIN && id % 2 === 1;
  return (isFromDatabase ? await items.get<number>(KEYS.alias(id)) : undefined) ?? id;
}

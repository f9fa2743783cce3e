/**
 * A cursor identifies an event by its position and a random tag. Positions repeat after an erase, a restore or a lost
 * commit, and the tag tells the old event from the new one.
 */

import { entityError } from '../errors.ts';

export interface Cursor {
  readonly position: number;
  readonly tag: number;
}

/** Precedes the first event of every log. */
export const START: Cursor = { position: 0, tag: 0 };

/** The first field is the version of the format. */
export const formatCursor = ({ position, tag }: Cursor): string => `1-${position.toString(36)}-${tag.toString(36)}`;

/** @throws TROUPE_ENTITY_CURSOR_INVALID */
export function parseCursor(text: unknown): Cursor {
  const [, position, tag] = (typeof text === 'string' && /^1-([\da-z]{1,10})-([\da-z]{1,10})$/.exec(text)) || [];
  if (position !== undefined && tag !== undefined)
    return { position: Number.parseInt(position, 36), tag: Number.parseInt(tag, 36) };
  const shown = typeof text === 'string' ? JSON.stringify(text.slice(0, 32)) : `A value of type ${typeof text}`;
  throw entityError(
    'TROUPE_ENTITY_CURSOR_INVALID',
    `${shown} is not a cursor of an event log. Pass a cursor unchanged, or omit it to start with the oldest event.`,
  );
}

/** The format of plain routes: JSON without types, and server-sent events. */

import { type Item, serializer } from '../contract.ts';

export const toJson = (value: unknown): unknown => serializer.serializeJson(value).json;

/** A key that is not validly percent-encoded is taken literally. */
export function decodeKey(key: string): string {
  try {
    return decodeURIComponent(key);
  } catch {
    return key;
  }
}

/** An empty item is a heartbeat. */
export function eventOf({ value, cursor, isDone, error }: Item): string {
  if (error !== undefined) return `event: error\ndata: ${JSON.stringify(toJson(error))}\n\n`;
  if (isDone) return 'event: done\ndata: null\n\n';
  const data = value ? `data: ${JSON.stringify(toJson(value[0])) ?? 'null'}` : ':';
  return `${cursor === undefined ? '' : `id: ${cursor}\n`}${data}\n\n`;
}

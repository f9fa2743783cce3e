/** Estimates the memory that a payload retains, for size limits. Strings and buffers dominate the estimate. */

import { partsOf } from '@troupe/protocol';

/** The base size of every value, in bytes. */
const SMALL = 16;

interface Measure {
  /** The most values visited. The rest of a larger payload is not counted. */
  readonly visitedMax: number;
  readonly bytesPerCharacter: number;
}

const QUICK: Measure = { visitedMax: 4_096, bytesPerCharacter: 2 };
/** Visits the whole payload, and counts text at its usual encoded size. */
export const AS_SENT: Measure = { visitedMax: Number.POSITIVE_INFINITY, bytesPerCharacter: 1 };

/** Returns the estimated size in bytes, stopping early once it reaches `enough`. Never throws. */
export function payloadSize(payload: unknown, enough: number, { visitedMax, bytesPerCharacter } = QUICK): number {
  if (typeof payload !== 'object')
    return SMALL + (typeof payload === 'string' ? bytesPerCharacter * payload.length : 0);
  const left: unknown[] = [payload];
  const seen = new Set<unknown>();
  let size = 0;
  for (let visited = 0; left.length > 0 && size < enough && visited < visitedMax; visited++) {
    const value = left.pop();
    size += SMALL;
    if (typeof value === 'string') size += bytesPerCharacter * value.length;
    if (typeof value !== 'object' || value === null || seen.has(value)) continue;
    seen.add(value);
    if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) size += value.byteLength;
    else if (Array.isArray(value)) size += 8 * value.length;
    if (!(value instanceof Error)) for (const part of partsOf(value, visitedMax)) left.push(part);
  }
  return size;
}

/**
 * Limits the nesting depth of requests. A core and its lower layers wrap a request in their own records before sending
 * it. A request near the codec's limit would then be rejected in the middle of a step, and fail the member.
 */

import { DEPTH_MAX } from '@troupe/codec';
import { partsOf } from '@troupe/protocol';
import { isRef } from '../send/ref.ts';

/** The maximum nesting depth. The 50 spare levels are several times what the tallest protocol stack in Troupe needs. */
export const REQUEST_DEPTH_MAX: number = DEPTH_MAX - 50;

/** Returns whether a request is nested more than `REQUEST_DEPTH_MAX` levels deep. */
export function isTooDeep(request: unknown): boolean {
  // Fast path: most requests contain fewer containers in total than the depth limit.
  return without(request, REQUEST_DEPTH_MAX) === 0 && isDeeperThan(REQUEST_DEPTH_MAX, request, new Set());
}

/** Subtracts the number of containers in `value`, counting repeats, from `count`. Stops at 0. */
function without(value: unknown, count: number): number {
  if (!isContainer(value) || count === 0) return count;
  let left = count - 1;
  const parts = partsOf(value);
  for (let at = 0; at < parts.length && left > 0; at++) left = without(parts[at], left);
  return left;
}

/** A repeated container counts only at its first occurrence, as in the codec. */
function isDeeperThan(levels: number, value: unknown, seen: Set<object>): boolean {
  if (!isContainer(value) || seen.has(value)) return false;
  if (levels === 0) return true;
  seen.add(value);
  for (const part of partsOf(value)) if (isDeeperThan(levels - 1, part, seen)) return true;
  return false;
}

const isContainer = (value: unknown): value is object =>
  typeof value === 'object' && value !== null && !isRef(value) && !ArrayBuffer.isView(value);

/**
 * Decides which children of a `one-for-one` supervisor may stop concurrently when the system shuts down.
 *
 * Programs rely on the reverse start order: a cart saves through a database actor that was spawned before it. Only
 * children of the same definition therefore stop together, and two rules keep dependencies alive:
 *
 * 1. The first child of a definition outlives all children of other definitions that were started after it.
 * 2. A child outlives every sibling that received its ref in the spawn argument.
 */

import { isRef } from '../send/ref.ts';

/** The fields of a child that the order depends on. */
export interface OrderedChild {
  readonly ref: { readonly interface: object };
  /** The argument of `init`. */
  readonly argument: unknown;
}

/** The most objects of one spawn argument that are searched for refs. */
const SEARCHED_MAX = 256;

/** Groups children, given in start order, into waves. Both the waves and their members are in stop order. */
export function stopWaves<C extends OrderedChild>(children: readonly C[]): C[][] {
  const waves: C[][] = [];
  const waveOf = new Map<unknown, number>();
  const hasArguments = children.some(({ argument }) => typeof argument === 'object');
  const seen = new Set<object>();
  /** By definition, the wave that its next child joins. */
  const open = new Map<object, number>();
  let previous: object | undefined;
  let wave = 0;
  for (const child of children) {
    const definition = child.ref.interface;
    if (!seen.has(definition)) {
      seen.add(definition);
      open.clear();
      wave = waves.push([]) - 1;
    } else {
      if (definition !== previous) wave = open.get(definition) ?? -1;
      if (wave === -1 || (hasArguments && refsIn(child.argument).some((ref) => (waveOf.get(ref) ?? -1) >= wave))) {
        wave = waves.push([]) - 1;
        open.set(definition, wave);
      }
    }
    previous = definition;
    waves[wave]?.push(child);
    if (hasArguments) waveOf.set(child.ref, wave);
  }
  return waves.map((members) => members.reverse()).reverse();
}

/** Returns the refs in a value, searching breadth first. */
function refsIn(argument: unknown): unknown[] {
  const refs: unknown[] = [];
  const objects = [argument];
  for (const value of objects) {
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) continue;
    if (isRef(value)) {
      refs.push(value);
      continue;
    }
    for (const part of value instanceof Map || value instanceof Set ? value.values() : Object.values(value))
      if (typeof part === 'object' && objects.length < SEARCHED_MAX) objects.push(part);
  }
  return refs;
}

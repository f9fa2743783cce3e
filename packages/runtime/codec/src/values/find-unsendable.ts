/** Checks the field of an error before it is copied or encoded, so that it can be left out instead of rejected. */

import { takeInstanceApart } from './instances.ts';
import { isSharedMemory, Kind } from './kinds.ts';
import { Refusal } from './refusal.ts';
import { DEPTH_MAX, rejectDepth, rejectPrimitive, type ValueRules } from './rules.ts';

/**
 * Describes the first unsendable part of a value, or returns `undefined` if it has none. Nested errors count as
 * sendable, because they leave out their own parts. Values marked with `share` or `move` are not inspected.
 */
export function findUnsendable(value: unknown, rules: ValueRules): string | undefined {
  try {
    check(value, rules, undefined, 1);
    return undefined;
  } catch (thrown) {
    return thrown instanceof Refusal ? thrown.got : 'a part that throws when it is read';
  }
}

function check(value: unknown, rules: ValueRules, seen: Set<object> | undefined, depth: number): void {
  if (typeof value === 'function' || typeof value === 'symbol') rejectPrimitive(value);
  if (typeof value !== 'object' || value === null || seen?.has(value)) return;
  if (depth > DEPTH_MAX) rejectDepth();
  const visited = (seen ?? new Set<object>()).add(value);
  for (const part of checkedParts(value, rules)) check(part, rules, visited, depth + 1);
}

function checkedParts(value: object, rules: ValueRules): readonly unknown[] {
  switch (rules.kindOf(value)) {
    case Kind.Plain:
    case Kind.NullPrototype:
      rules.plainKeys(value);
      return Object.values(value);
    case Kind.Array:
      return rules.isDense(value as unknown[]) ? (value as unknown[]) : Object.values(value);
    case Kind.Map:
    case Kind.Set:
      rules.bare(value, 'a collection');
      return [...(value as Iterable<unknown>)];
    case Kind.Date:
    case Kind.RegExp:
      rules.bare(value, 'a built-in object');
      return [];
    case Kind.Instance:
      return [takeInstanceApart(value).data];
    case Kind.View:
    case Kind.NodeBuffer:
      return [(value as ArrayBufferView).buffer].filter(isSharedMemory);
    case Kind.SharedMemory:
      rules.arrayBuffer(value as SharedArrayBuffer);
      return [];
    default:
      return [];
  }
}

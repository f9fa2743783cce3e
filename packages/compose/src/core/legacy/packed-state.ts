/**
 * A table's state as release 0.4 stores it: a tree, with a list of its dates and of the objects that it holds twice. It is
 * written until the first call that uses the codec, because PBFT compares the bytes of its replicas' checkpoints.
 */
import { PLAIN_DEPTH_MAX } from '@troupe/protocol';
import { copyValue, isBuiltIn, isRecord, localPrototypeOf } from '@troupe/protocol/internal';

/** @internal A position counts the objects of `tree` in preorder. */
export interface PackedState {
  /** A copy of the state that shares no objects. A date is `[time]`. */
  readonly tree: unknown;
  /** By the position of a repeated object: its first position. */
  readonly repeats: Map<number, number>;
  readonly dates: Set<number>;
}

/** Values that cannot be stored stay in the tree, for serialization to report. */
export function packState(state: unknown): PackedState {
  const repeats = new Map<number, number>();
  const dates = new Set<number>();
  const firsts = new Map<object, number>();
  let count = 0;
  let depth = 0;
  let isTooDeep = false;
  const visit = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value;
    // End the whole walk, which would take exponential time in a state with two cycles.
    isTooDeep ||= depth > 2 * PLAIN_DEPTH_MAX;
    if (isTooDeep) return value;
    const position = count++;
    const first = firsts.get(value);
    if (first === undefined) firsts.set(value, position);
    else repeats.set(position, first);
    if (localPrototypeOf(value) === Date.prototype) {
      dates.add(position);
      return [(value as Date).getTime()];
    }
    depth++;
    const packed = mapParts(value, visit);
    depth--;
    return packed;
  };
  return { tree: visit(state), repeats, dates };
}

export function unpackState({ tree, repeats, dates }: PackedState): unknown {
  const objects: unknown[] = [];
  const visit = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null) return value;
    const position = objects.push(null) - 1;
    objects[position] = dates.has(position) ? new Date((value as [number])[0]) : mapParts(value, visit);
    return objects[repeats.get(position) ?? position];
  };
  return visit(tree);
}

function mapParts(value: object, visit: (part: unknown) => unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, visit);
  if (isRecord(value)) {
    const record: Record<string, unknown> = { ...value };
    for (const key in record) record[key] = visit(record[key]);
    return localPrototypeOf(value) === Object.prototype ? record : Object.setPrototypeOf(record, null);
  }
  if (isBuiltIn(value, Map)) return new Map(Array.from(value, ([key, part]) => [visit(key), visit(part)]));
  return isBuiltIn(value, Set) ? new Set(Array.from(value, visit)) : copyValue(value);
}

/** Finds the part of a command that is not plain data, for the error message. It visits each object at most once. */
import { instanceParts, isInstance, PLAIN_DEPTH_MAX, truncate } from '@troupe/protocol';
import { plainCopy } from '@troupe/state-machine';

const PATH_SHOWN_MAX = 160;

/** Describes the part that is not plain data, such as `an instance of class Date at command.value.due`. */
export function refusedPart(command: unknown, root: string): string {
  const path: string[] = [];
  const what =
    search(command, path, new Set(), new Map()) ??
    'an instance that its class cannot encode and decode, or too many repeated objects,';
  return `${what} at ${truncate(`${root}${path.join('')}`, PATH_SHOWN_MAX)}`;
}

/**
 * Returns what is wrong with a value, and leaves its location in `path`.
 *
 * @param checked The depth at which each object was found to be plain. It is also plain at any smaller depth.
 */
function search(value: unknown, path: string[], above: Set<object>, checked: Map<object, number>): string | undefined {
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
  if (typeof value !== 'object' || value === null || (checked.get(value) ?? -1) >= path.length) return undefined;
  if (above.has(value)) return 'a cycle';
  if (path.length > PLAIN_DEPTH_MAX) return 'too many levels';
  const parts = partsOf(value);
  if (parts === undefined)
    return plainCopy(value) === null ? `an instance of class ${value.constructor?.name}` : undefined;
  above.add(value);
  for (const [step, part] of parts) {
    path.push(step);
    const found = search(part, path, above, checked);
    if (found !== undefined) return found;
    path.pop();
  }
  above.delete(value);
  checked.set(value, path.length);
  return undefined;
}

type Part = readonly [step: string, part: unknown];

/** Returns the children of a container, or undefined for any other value. */
function partsOf(value: object): Iterable<Part> | undefined {
  if (Array.isArray(value) || value instanceof Set) return value.values().map((part, at): Part => [`[${at}]`, part]);
  if (value instanceof Map)
    return value.entries().flatMap(([key, part]): Part[] => [
      ['.key', key],
      [`[${typeof key === 'object' ? '…' : truncate(String(key))}]`, part],
    ]);
  const prototype: unknown = Object.getPrototypeOf(value);
  if (prototype === null || prototype === Object.prototype)
    return Object.entries(value).map(([name, part]): Part => [`.${truncate(name)}`, part]);
  try {
    return isInstance(value) ? [['.<encoded>', instanceParts(value).data]] : undefined;
  } catch {
    return undefined;
  }
}

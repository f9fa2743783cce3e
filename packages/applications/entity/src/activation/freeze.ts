/** Makes a state that its handler has left to background work read-only, so that a change throws instead of being lost. */

import { entityError } from '../errors.ts';
import { tryEncode } from './working-state.ts';

function rejectChange(): never {
  const message =
    "Cannot change an entity's state after its handler has returned, because the change would not be saved. Ask the entity to change it, or work on a copy.";
  throw entityError('TROUPE_ENTITY_READ_ONLY', message);
}

const guards = (names: readonly string[]): PropertyDescriptorMap =>
  Object.fromEntries(names.map((name) => [name, { value: rejectChange }]));

/** By prototype, the methods that change a frozen object. */
const GUARDS = new Map<unknown, PropertyDescriptorMap>([
  [null, {}],
  [Object.prototype, {}],
  [Array.prototype, {}],
  [Map.prototype, guards(['set', 'delete', 'clear', 'getOrInsert', 'getOrInsertComputed'])],
  [Set.prototype, guards(['add', 'delete', 'clear'])],
  [Date.prototype, guards(Object.getOwnPropertyNames(Date.prototype).filter((name) => name.startsWith('set')))],
]);

/**
 * Binary data cannot be frozen. Instances of other classes are skipped too, because a read may fill their caches.
 *
 * @param bytes The encoding of the state.
 * @returns If it has skipped anything, a function that throws TROUPE_ENTITY_READ_ONLY once after each change.
 */
export function freezeState(state: unknown, bytes: Uint8Array): (() => void) | undefined {
  const objects = new Set<object>();
  const add = (value: unknown): void => void (typeof value === 'object' && value !== null && objects.add(value));
  add(state);
  for (const object of objects) {
    const methods = GUARDS.get(Object.getPrototypeOf(object));
    if (methods === undefined) continue;
    if (object instanceof Map) object.keys().forEach(add);
    (object instanceof Map || object instanceof Set ? object.values().toArray() : Object.values(object)).forEach(add);
    Object.freeze(Object.isExtensible(object) ? Object.defineProperties(object, methods) : object);
  }
  if (objects.values().every((object) => GUARDS.has(Object.getPrototypeOf(object)))) return undefined;
  return () => {
    const before = bytes;
    bytes = tryEncode(state);
    if (Buffer.compare(before, bytes) !== 0) rejectChange();
  };
}

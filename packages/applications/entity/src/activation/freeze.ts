/** Makes a state read-only when its handler has returned, so that a change throws instead of being lost. */

import { isInstance } from '@troupe/protocol';
import { entityError } from '../errors.ts';

export function lateChangeError(entity = 'an entity'): Error {
  const message = `Cannot change the state of ${entity} after its handler has returned, because the change would not be saved. Await the work in the handler, ask the entity to make the change, or work on a copy.`;
  return entityError('TROUPE_ENTITY_READ_ONLY', message);
}

function rejectChange(): never {
  throw lateChangeError();
}

/** The methods that would change a frozen object. */
const MUTATORS = new Map<unknown, readonly string[]>([
  [Map.prototype, ['set', 'delete', 'clear', 'getOrInsert', 'getOrInsertComputed']],
  [Set.prototype, ['add', 'delete', 'clear']],
  [Date.prototype, Object.getOwnPropertyNames(Date.prototype).filter((name) => name.startsWith('set'))],
]);
const GUARD: PropertyDescriptor = { value: rejectChange };

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

const isContainer = (prototype: unknown): boolean =>
  prototype === Object.prototype ||
  prototype === Array.prototype ||
  prototype === null ||
  prototype === Map.prototype ||
  prototype === Set.prototype;

/** Any object other than a container, a date or binary data is left alone. A read may fill its cache, and its parts may belong to the program. */
const isOpaque = (object: object): boolean =>
  !isContainer(Object.getPrototypeOf(object)) &&
  (isInstance(object) || !(object instanceof Date || object instanceof ArrayBuffer || ArrayBuffer.isView(object)));

/** Only a dense array is visited by index, because a sparse one can have billions of holes. */
const isDense = (object: object): object is unknown[] => Array.isArray(object) && !object.includes(undefined);

/** The objects that belong to a state, each with whether `freezeState` has reached it. */
export type OwnObjects = Map<object, boolean>;

/** Call it before a handler gets the state. */
export function objectsOf(state: unknown): OwnObjects {
  const objects: OwnObjects = new Map(isObject(state) ? [[state, false]] : []);
  const add = (part: object): object => {
    objects.set(part, false);
    return part;
  };
  for (const object of objects.keys()) if (isContainer(Object.getPrototypeOf(object))) replaceParts(object, add);
  return objects;
}

export interface Frozen {
  /** The objects of the state that must be compared to notice a change. */
  readonly unfrozen: readonly object[];
  /** The copies that have replaced the program's objects, by their originals. */
  readonly copies: ReadonlyMap<object, object>;
}

/**
 * @param own Any other object may be a module's constant or a part of a payload, which the program can still change. The
 * state gets a copy of it.
 * @param clone Copies binary data.
 * @param hasWork Whether background work gets the state. Dates are then frozen, which costs as much as a hundred plain
 * objects each, and instances of classes are listed too.
 */
export function freezeState(
  state: unknown,
  own: OwnObjects,
  clone: (object: object) => object,
  hasWork: boolean,
): Frozen {
  const copies = new Map<object, object>();
  const unfrozen: object[] = [];
  const reached: object[] = [];
  const copy = (object: object): object => {
    const result = shallowCopy(object) ?? clone(object);
    reached.push(result);
    return result;
  };
  const adopt = (object: object): object => {
    const isReached = own.get(object);
    if (isReached === undefined) return isOpaque(object) ? object : copies.getOrInsertComputed(object, copy);
    if (!isReached) reached.push(object);
    own.set(object, true);
    return object;
  };
  if (isObject(state)) adopt(state);
  for (const object of reached) {
    const prototype: unknown = Object.getPrototypeOf(object);
    if (isContainer(prototype)) replaceParts(object, adopt);
    else if (!hasWork || prototype !== Date.prototype) {
      if (hasWork || !isOpaque(object)) unfrozen.push(object);
      continue;
    }
    if (prototype !== Object.prototype)
      for (const name of MUTATORS.get(prototype) ?? []) Reflect.defineProperty(object, name, GUARD);
    Object.freeze(object);
  }
  return { unfrozen, copies };
}

function shallowCopy(object: object): object | undefined {
  const prototype = Object.getPrototypeOf(object);
  if (prototype === Date.prototype) return new Date(object as Date);
  if (!isContainer(prototype)) return undefined;
  if (isDense(object)) return object.slice();
  if (Array.isArray(object)) return Object.assign([], object, { length: object.length });
  if (object instanceof Map) return new Map(object);
  return object instanceof Set ? new Set(object) : Object.setPrototypeOf({ ...object }, prototype);
}

/** Calls `replace` with each object in a container. The container is changed only if a result differs. */
function replaceParts(container: object, replace: (part: object) => object): void {
  if (isDense(container)) {
    for (let index = 0; index < container.length; index++) replaceField(container, index, container[index], replace);
  } else if (container instanceof Map || container instanceof Set) {
    const parts = [...container.keys(), ...(container instanceof Map ? container.values() : [])];
    const results = parts.map((part) => (isObject(part) ? replace(part) : part));
    if (results.every((result, index) => Object.is(result, parts[index]))) return;
    const { size } = container;
    container.clear();
    for (let index = 0; index < size; index++)
      if (container instanceof Map) container.set(results[index], results[size + index]);
      else container.add(results[index]);
  } else for (const key in container) replaceField(container, key, container[key as never], replace);
}

function replaceField(container: object, key: PropertyKey, part: unknown, replace: (part: object) => object): void {
  if (!isObject(part)) return;
  const result = replace(part);
  if (result !== part) Reflect.set(container, key, result);
}

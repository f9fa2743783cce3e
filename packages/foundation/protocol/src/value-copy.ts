/** Copies anything that a host can send, including dates, errors and cycles. */
import { inheritsNothing, instanceFrom, instanceParts, isInstance } from './instances.ts';
import { localPrototypeOf } from './realms.ts';

/** The copy of each object seen, so that shared objects stay shared. */
class Copies extends Map<object, object> {
  /** How often each buffer was met, by itself or under a view. */
  uses: Map<ArrayBufferLike, number> | undefined;
  /** In a second pass, the one copy of each buffer that the value uses more than once. */
  joined: Map<ArrayBufferLike, ArrayBuffer> | undefined;
}

/** Returns a deep copy. It shares the parts that are not data, such as actor refs and functions. */
export function copyValue(value: unknown): unknown {
  if (typeof value !== 'object') return value;
  try {
    const copies = new Copies();
    const copy = copyOf(value, copies);
    const shared = copies.uses && [...copies.uses].filter(([, count]) => count > 1);
    if (!shared?.length) return copy;
    copies.clear();
    copies.joined = new Map(shared.map(([buffer]) => [buffer, new ArrayBuffer(buffer.byteLength)]));
    return copyOf(value, copies);
  } catch {
    // A getter threw or the stack overflowed. Sending or storing the value reports that.
    return value;
  }
}

/** Returns whether an object is a plain record, with or without a prototype. */
export function isRecord(value: object): value is Record<string, unknown> {
  const prototype = localPrototypeOf(value);
  return prototype === Object.prototype || (prototype === null ? !JSON.isRawJSON(value) : inheritsNothing(prototype));
}

function copyOf(value: unknown, copies: Copies): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const known = copies.get(value);
  if (known !== undefined) return known;
  if (!isRecord(value)) return copyOfOther(value, copies);
  const copy: Record<string, unknown> = { ...value };
  if (localPrototypeOf(value) !== Object.prototype) Object.setPrototypeOf(copy, null);
  copies.set(value, copy);
  for (const key in copy) {
    const item = copy[key];
    if (typeof item === 'object') copy[key] = copyOf(item, copies);
  }
  return copy;
}

function copyOfOther(value: object, copies: Copies): object {
  if (isInstance(value)) {
    const { name, data } = instanceParts(value);
    const instance = instanceFrom({ name, data: copyOf(data, copies) });
    copies.set(value, instance);
    return instance;
  }
  if (Array.isArray(value) && isLongAndSparse(value)) return copyOfSparse(value, copies);
  const copy = inJoinedBuffer(value, copies) ?? withoutParts(value);
  if (copy === undefined) return value;
  copies.set(value, copy);
  if (Array.isArray(copy))
    // `forEach` preserves holes.
    copy.forEach((item, at) => {
      if (typeof item === 'object') copy[at] = copyOf(item, copies);
    });
  else if (copy instanceof Map)
    for (const [key, item] of value as Map<unknown, unknown>) copy.set(copyOf(key, copies), copyOf(item, copies));
  else if (copy instanceof Set) for (const item of value as Set<unknown>) copy.add(copyOf(item, copies));
  else if (copy instanceof Error) fillError(copy, value as Error, copies);
  return copy;
}

const HOLES_VISITED_MAX = 2 ** 16;

/** Such an array is small to send, but visiting its holes could take minutes. */
export const isLongAndSparse = (array: readonly unknown[]): boolean =>
  array.length > HOLES_VISITED_MAX && Object.values(array).length < array.length;

function copyOfSparse(array: readonly unknown[], copies: Copies): unknown[] {
  const copy: unknown[] = Object.assign([], { length: array.length });
  copies.set(array, copy);
  for (const [key, item] of Object.entries(array)) Reflect.set(copy, key, copyOf(item, copies));
  return copy;
}

/** Keeps the overlaps of views. Only their bytes are copied, and the rest of the new buffer stays zero. */
function inJoinedBuffer(value: object, copies: Copies): object | undefined {
  const isView = ArrayBuffer.isView(value);
  if (isView ? 'readUInt8' in value : localPrototypeOf(value) !== ArrayBuffer.prototype) return undefined;
  const { buffer, byteOffset, byteLength } = isView ? value : new Uint8Array(value as ArrayBuffer);
  (copies.uses ??= new Map()).set(buffer, (copies.uses.get(buffer) ?? 0) + 1);
  const joined = copies.joined?.get(buffer);
  if (joined === undefined) return undefined;
  new Uint8Array(joined, byteOffset).set(new Uint8Array(buffer, byteOffset, byteLength));
  const View = value.constructor as Uint8ArrayConstructor;
  return isView ? new View(joined, byteOffset, byteLength / (View.BYTES_PER_ELEMENT ?? 1)) : joined;
}

/** Works on every typed array. A Buffer's own `slice` would share memory. */
const { slice } = Uint8Array.prototype;

/**
 * Returns a shallow copy or an empty container. A view is copied with only its visible bytes. Returns undefined for
 * other classes.
 */
function withoutParts(value: object): object | undefined {
  const prototype = localPrototypeOf(value) as object;
  switch (prototype) {
    case Array.prototype:
      return (value as unknown[]).slice();
    case Map.prototype:
      return new Map();
    case Set.prototype:
      return new Set();
    case Date.prototype:
      return new Date(value as Date);
    case RegExp.prototype:
      return Object.assign(new RegExp(value as RegExp), { lastIndex: (value as RegExp).lastIndex });
    case ArrayBuffer.prototype:
      return (value as ArrayBuffer).slice(0);
    case DataView.prototype: {
      const { buffer, byteOffset, byteLength } = value as DataView;
      return new DataView(buffer.slice(byteOffset, byteOffset + byteLength));
    }
    default:
      if (ArrayBuffer.isView(value)) return slice.call(value as Uint8Array);
      // Not `instanceof`: a DOMException keeps its contents outside its properties, and is immutable.
      if (Object.prototype.toString.call(value) !== '[object Error]') return undefined;
      return Object.setPrototypeOf(new Error(), prototype) as Error;
  }
}

function fillError(copy: Error, error: Error, copies: Copies): void {
  Reflect.deleteProperty(copy, 'stack');
  for (const key of Reflect.ownKeys(error))
    Object.defineProperty(copy, key, {
      value: copyOf(Reflect.get(error, key), copies),
      enumerable: Object.prototype.propertyIsEnumerable.call(error, key),
      writable: true,
      configurable: true,
    });
}

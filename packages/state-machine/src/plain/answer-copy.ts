/**
 * An answer as it is when it is given. It may be part of the machine's state, and is sent on a later step: 1. a query gives a list of
 * the state, and its length; 2. a command adds to that list; 3. the answer is sent, and is of no state that there ever was.
 *
 * An answer is whatever a host can send, which is more than plain data: dates, errors, cycles.
 */
import { isRecord } from './plain-data.ts';

/** By original: what occurs twice is copied once. */
type Copies = Map<object, object>;

/**
 * A copy that no command changes, and that shares no data with another answer. What is no data stays as it is, as a reference to an
 * actor, or a function: whoever sends it knows what to do with it.
 */
export function answerCopy(answer: unknown): unknown {
  if (typeof answer !== 'object') return answer;
  try {
    return copyOf(answer, new Map());
  } catch {
    // A getter that throws, or more depth than a stack has: whoever sends it says so, and the member goes on.
    return answer;
  }
}

function copyOf(value: unknown, copies: Copies): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const known = copies.get(value);
  if (known !== undefined) return known;
  if (!isRecord(value)) return copyOfOther(value, copies);
  const copy: Record<string, unknown> = { ...value };
  if (Object.getPrototypeOf(value) === null) Object.setPrototypeOf(copy, null);
  copies.set(value, copy);
  for (const key in copy) {
    const item = copy[key];
    if (typeof item === 'object') copy[key] = copyOf(item, copies);
  }
  return copy;
}

function copyOfOther(value: object, copies: Copies): object {
  const copy = withoutParts(value);
  if (copy === undefined) return value;
  copies.set(value, copy);
  if (Array.isArray(copy))
    // It leaves holes as they are.
    copy.forEach((item, at) => {
      if (typeof item === 'object') copy[at] = copyOf(item, copies);
    });
  else if (copy instanceof Map)
    for (const [key, item] of value as Map<unknown, unknown>) copy.set(copyOf(key, copies), copyOf(item, copies));
  else if (copy instanceof Set) for (const item of value as Set<unknown>) copy.add(copyOf(item, copies));
  else if (copy instanceof Error) fillError(copy, value as Error, copies);
  return copy;
}

/** Of every typed array: the `slice` of a Buffer shares its memory. */
const { slice } = Uint8Array.prototype;

/** A copy whose parts have yet to be copied; of a view, with the bytes alone that it shows. Undefined of an instance of any other class. */
function withoutParts(value: object): object | undefined {
  const prototype = Object.getPrototypeOf(value) as object;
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
      // Not by its class: what a DOMException says is in no property, and never changes.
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

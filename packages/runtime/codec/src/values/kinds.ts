/**
 * Classifies objects into the kinds that can be sent. Any other object is rejected.
 *
 * A prototype alone is not proof (`Object.create(Map.prototype)` is not a Map), so built-ins also get a brand check of
 * their internal slots.
 */

import { inheritsNothing, isInstance } from '@troupe/protocol';
import { localPrototypeOf } from '@troupe/protocol/internal';
import { Moved, Shared } from './marks.ts';
import { Refusal } from './refusal.ts';
import { shorten } from './value-path.ts';

export const Kind = {
  Plain: 0,
  NullPrototype: 1,
  Array: 2,
  Map: 3,
  Set: 4,
  Date: 5,
  RegExp: 6,
  ArrayBuffer: 7,
  View: 8,
  NodeBuffer: 9,
  Error: 10,
  Reference: 11,
  Shared: 12,
  Moved: 13,
  Instance: 14,
  SharedMemory: 15,
} as const;
export type Kind = (typeof Kind)[keyof typeof Kind];

export interface ViewConstructor {
  readonly name: string;
  readonly prototype: object;
  readonly BYTES_PER_ELEMENT?: number;
  new (buffer: ArrayBufferLike, byteOffset: number, length: number): ArrayBufferView;
}

interface BufferConstructor {
  readonly prototype: object;
  from(buffer: ArrayBufferLike, byteOffset?: number, length?: number): Uint8Array;
}

/** Each of these is `undefined` if the host lacks it. */
export const {
  Buffer: NodeBuffer,
  DOMException: DOMExceptionClass,
  SuppressedError: SuppressedErrorClass,
  Float16Array: Float16ArrayClass,
} = globalThis as unknown as {
  Buffer?: BufferConstructor;
  Float16Array?: ViewConstructor;
  DOMException?: { readonly prototype: object; new (message: string, name: string): Error };
  SuppressedError?: new () => Error;
};

/**
 * The view classes, indexed by their id on the wire. Only append to this list. An entry is `null` if the engine lacks
 * it.
 */
export const VIEW_CLASSES = [
  DataView,
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
  Float16ArrayClass ?? null,
] as unknown as readonly (ViewConstructor | null)[];

/** Creates a view of any class, including Buffer, whose constructor is deprecated. */
export function newView(view: ViewConstructor, buffer: ArrayBufferLike, byteOffset: number, length: number): object {
  if (NodeBuffer?.prototype === view.prototype) return NodeBuffer.from(buffer, byteOffset, length);
  return new view(buffer, byteOffset, length);
}

const getter = (prototype: object, name: string) =>
  Object.getOwnPropertyDescriptor(prototype, name)?.get as (this: unknown) => unknown;
const mapSize = getter(Map.prototype, 'size');
const setSize = getter(Set.prototype, 'size');
const dateTime = Date.prototype.getTime;
const regExpSource = getter(RegExp.prototype, 'source');
const bufferLength = getter(ArrayBuffer.prototype, 'byteLength');

/** The supported prototypes. Each `brand` function throws if an object lacks the internal slots. */
const builtins = new Map<object, { kind: Kind; brand: (value: object) => unknown }>([
  [Map.prototype, { kind: Kind.Map, brand: (value) => mapSize.call(value) }],
  [Set.prototype, { kind: Kind.Set, brand: (value) => setSize.call(value) }],
  [Date.prototype, { kind: Kind.Date, brand: (value) => dateTime.call(value as Date) }],
  [RegExp.prototype, { kind: Kind.RegExp, brand: (value) => regExpSource.call(value) }],
  [ArrayBuffer.prototype, { kind: Kind.ArrayBuffer, brand: (value) => bufferLength.call(value) }],
  [Shared.prototype, { kind: Kind.Shared, brand: () => undefined }],
  [Moved.prototype, { kind: Kind.Moved, brand: () => undefined }],
]);
const viewBrand = (value: object) => {
  if (!ArrayBuffer.isView(value)) throw new TypeError('not a view');
};
for (const view of VIEW_CLASSES) if (view !== null) builtins.set(view.prototype, { kind: Kind.View, brand: viewBrand });
if (NodeBuffer !== undefined) builtins.set(NodeBuffer.prototype, { kind: Kind.NodeBuffer, brand: viewBrand });

if (typeof SharedArrayBuffer !== 'undefined') {
  const sharedLength = getter(SharedArrayBuffer.prototype, 'byteLength');
  builtins.set(SharedArrayBuffer.prototype, { kind: Kind.SharedMemory, brand: (value) => sharedLength.call(value) });
}

/** Returns whether a buffer of any realm is a SharedArrayBuffer. */
export function isSharedMemory(buffer: ArrayBufferLike): boolean {
  return buffer[Symbol.toStringTag] === 'SharedArrayBuffer';
}

const errorBrand = (Error as unknown as { isError?(value: unknown): boolean }).isError;

/** Some libraries make errors without calling `Error`. The result of zod's `new ZodError` does not even inherit from it. */
function isError(value: object, prototype: object): boolean {
  if (errorBrand?.(value) === true || value instanceof Error) return true;
  const name = className(prototype);
  return name.endsWith('Error') && ownData(value, 'name') === name && Object.hasOwn(value, 'message');
}

const asyncGenerator: object = Object.getPrototypeOf(Object.getPrototypeOf(async function* () {}).prototype);

/** Classifies an object that is not a proxy, a reference, or a plain object or array of this realm. */
export function rareKind(value: object, prototype: object | null): Kind {
  if (prototype === null) {
    if (JSON.isRawJSON(value)) throw new Refusal('a result of JSON.rawJSON', 'Send its text, or a bigint.');
    const tagged = Object.hasOwn(value, Symbol.toStringTag);
    if (tagged || Object.prototype.toString.call(value) === '[object Object]') return Kind.NullPrototype;
    throw new Refusal('a builtin whose prototype was removed', 'Do not change the prototypes of built-in objects.');
  }
  const builtin = builtins.get(prototype);
  if (builtin !== undefined) {
    try {
      builtin.brand(value);
    } catch {
      throw new Refusal(`an object that only looks like a ${className(prototype)}`, 'Construct it with `new`.');
    }
    return builtin.kind;
  }
  if (isInstance(value)) return Kind.Instance;
  const local = localPrototypeOf(value);
  if (local === Object.prototype) return Kind.Plain;
  if (local === Array.prototype && Array.isArray(value)) return Kind.Array;
  if (local !== prototype) return rareKind(value, local);
  if (isError(value, prototype)) return Kind.Error;
  if (inheritsNothing(prototype)) return rareKind(value, null);
  throw new Refusal(...describeUnsupported(value, prototype));
}

function describeUnsupported(value: object, prototype: object): [got: string, advice: string] {
  const name = shorten(className(prototype));
  if (isGenerator(value))
    return ['an async generator', 'To return a stream, declare the handler as `async *name(…) { … }`.'];
  if (prototype === Promise.prototype) return ['a promise', 'Await it and send the result.'];
  if (name === 'Blob' || name === 'File')
    return [`an instance of class ${name}`, 'Send its contents: `await value.arrayBuffer()`.'];
  if (Array.isArray(value)) return [`an array of class ${name}`, 'Send a plain array: `Array.from(value)`.'];
  return [`an instance of class ${name}`, 'Send plain data, such as `{ ...value }`, or call registerClass.'];
}

/** Returns whether `value` is async iterable, without running user code. */
function isGenerator(value: object): boolean {
  for (let at: object | null = value; at !== null; at = Object.getPrototypeOf(at))
    if (at === asyncGenerator || Object.getOwnPropertyDescriptor(at, Symbol.asyncIterator) !== undefined) return true;
  return false;
}

/** Returns the class name for a prototype, without running user code. */
export function className(prototype: object | null, nameless = '(anonymous)'): string {
  const owner = prototype === null ? undefined : ownData(prototype, 'constructor');
  const name = typeof owner === 'function' ? ownData(owner, 'name') : undefined;
  return typeof name === 'string' && name !== '' ? name : nameless;
}

/** Returns the value of an own data property, or `undefined` for an accessor. */
function ownData(value: object, key: string): unknown {
  return Object.getOwnPropertyDescriptor(value, key)?.value;
}

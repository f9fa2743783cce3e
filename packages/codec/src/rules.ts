/**
 * The rules of what may be sent, used alike by the copier and by the encoder, so that a value which may be sent within a
 * thread may be sent across threads. They look only at the object in hand; the walkers go down.
 *
 * Attributes are no part of a value: a frozen object arrives thawed, and an enumerable accessor arrives as the data that it
 * returned when it was last read: a value that is walked anew has its accessors read anew.
 */

import type { ReferenceHook, ValueInspector } from './inspector.ts';
import { Kind, NodeBuffer, rareKind, VIEW_CLASSES, type ViewConstructor } from './kinds.ts';
import { ArrayModels } from './models.ts';
import { Refusal } from './refusal.ts';

/**
 * Containers inside containers, the outermost counted as 1. Walks are recursive; this many levels fit on the smallest stack
 * that threads get by default.
 */
export const DEPTH_MAX = 500;
/** A reference is a leaf, wherever it stands; what names it is data, which may go so much deeper. */
export const REFERENCE_DEPTH_MAX: number = DEPTH_MAX + 8;

/** Up to this length, listing the keys of a view is cheaper than asking the host for extra properties. */
const LISTED_LENGTH_MAX = 8;
/** And listing its values, up to this one. */
const VALUES_LENGTH_MAX = 4_096;

const { getPrototypeOf, getOwnPropertyNames, getOwnPropertySymbols, values: valuesOf } = Object;
const { ownKeys } = Reflect;
const { isArray } = Array;
const ObjectPrototype = Object.prototype;
const ArrayPrototype = Array.prototype;

export interface ViewParts {
  readonly view: ViewConstructor;
  /** Its class, as a place in VIEW_CLASSES. */
  readonly number: number;
  readonly byteOffset: number;
  /** In elements; of a DataView, in bytes. */
  readonly length: number;
}

export class ValueRules {
  declare readonly inspector: ValueInspector;
  declare readonly references: ReferenceHook | undefined;
  declare readonly arrays: ArrayModels;

  constructor(inspector: ValueInspector, references: ReferenceHook | undefined) {
    this.inspector = inspector;
    this.references = references;
    this.arrays = new ArrayModels(inspector);
  }

  /** Which kind of object this is. Runs no user code. @throws Refusal */
  kindOf(value: object): Kind {
    if (this.inspector.isProxy(value)) return this.proxyKind(value);
    // Before it is asked for its prototype, which takes longer.
    if (this.references?.is(value) === true) return this.referenceKind(value);
    const prototype = getPrototypeOf(value) as object | null;
    if (prototype === ObjectPrototype) return Kind.Plain;
    if (prototype === ArrayPrototype && isArray(value)) return Kind.Array;
    return rareKind(value, prototype);
  }

  private proxyKind(value: object): Kind {
    if (this.references?.is(value) === true) return this.referenceKind(value);
    throw new Refusal('a proxy', 'Send a copy of what it stands for: `{ ...value }`.');
  }

  private referenceKind(value: object): Kind {
    const refusal = this.references?.refusal?.(value);
    if (refusal !== undefined) throw new Refusal(...refusal);
    return Kind.Reference;
  }

  /** For objects that are no proxies. */
  isPlainArray(value: object): value is unknown[] {
    // By `length` the optimizing compiler knows the hidden class, and with that the prototype.
    return isArray(value) && value.length >= 0 && getPrototypeOf(value) === ArrayPrototype;
  }

  /** The keys of a plain object, in order. The walker checks that each is enumerable (`refuseHidden`). @throws Refusal */
  plainKeys(value: object): string[] {
    const symbols = getOwnPropertySymbols(value);
    if (symbols.length !== 0) refuseSymbol(symbols[0] as symbol);
    const names = getOwnPropertyNames(value);
    if (names.length === 0) checkEmpty(value);
    return names;
  }

  /** Whether an array has an element at each index. @throws Refusal for properties that are no elements */
  isDense(value: readonly unknown[]): boolean {
    return (isFull(value) && (this.arrays.isBare(value) || this.isBareArray(value))) || this.isDenseByKeys(value);
  }

  /** False also where it can't tell. */
  private isBareArray(value: readonly unknown[]): boolean {
    const { length } = value;
    if (length > VALUES_LENGTH_MAX && this.inspector.hasExtraProperties !== undefined)
      return !this.inspector.hasExtraProperties(value, holes(length));
    // Listing the values is several times cheaper than listing the keys, for which each index is made a string. It shows
    // whatever is enumerable; of what is not, the language itself adds only `raw`, to the arrays of template literals.
    const isListed = valuesOf(value).length === length && getOwnPropertySymbols(value).length === 0;
    return isListed && (value as { raw?: unknown }).raw === undefined;
  }

  private isDenseByKeys(value: readonly unknown[]): boolean {
    const keys = ownKeys(value);
    const last = keys[keys.length - 1] as string | symbol;
    // In key order indices come first, then `length`, then whatever was added.
    if (last !== 'length') refuseExtra(last, 'an array');
    return keys.length === value.length + 1;
  }

  /** Checks that a builtin other than an array carries nothing but its contents. @throws Refusal */
  bare(value: object, what: string, expected = 0): void {
    const keys = ownKeys(value);
    if (keys.length > expected) refuseExtra(keys[keys.length - 1] as string | symbol, what);
  }

  /** What a view is of. @throws Refusal */
  viewParts(value: ArrayBufferView): ViewParts {
    const number = VIEW_CLASSES.findIndex((view) => view?.prototype === getPrototypeOf(value));
    const view = VIEW_CLASSES[number] as ViewConstructor;
    checkBuffer(value.buffer);
    const width = view.BYTES_PER_ELEMENT;
    const length = value.byteLength / (width ?? 1);
    this.bareView(value, view, length, width === undefined ? 0 : length);
    return { view, number, byteOffset: value.byteOffset, length };
  }

  /** Checks one of Node's Buffers. @throws Refusal */
  nodeBuffer(value: Uint8Array): void {
    checkBuffer(value.buffer);
    this.bareView(value, NodeBuffer as unknown as ViewConstructor, value.length, value.length);
  }

  /** Checks what is to be moved. @throws Refusal */
  movable(value: ArrayBuffer): void {
    if (this.kindOf(value) !== Kind.ArrayBuffer) {
      throw new Refusal('something moved that is no ArrayBuffer', 'Move the ArrayBuffer itself: `move(view.buffer)`.');
    }
    this.arrayBuffer(value);
  }

  /** Checks an ArrayBuffer that is to be copied or moved. @throws Refusal */
  arrayBuffer(value: ArrayBuffer): void {
    this.bare(value, 'an ArrayBuffer');
    checkBuffer(value);
  }

  /** `bare` for a typed array, whose indices are keys too. */
  private bareView(value: ArrayBufferView, view: ViewConstructor, length: number, keys: number): void {
    const { inspector } = this;
    if (keys > LISTED_LENGTH_MAX && inspector.hasExtraProperties !== undefined) {
      const { buffer, byteOffset } = value;
      const clean =
        view === (NodeBuffer as unknown)
          ? NodeBuffer?.from(buffer as ArrayBuffer, byteOffset, length)
          : new view(buffer as ArrayBuffer, byteOffset, length);
      if (getOwnPropertySymbols(value).length === 0 && !inspector.hasExtraProperties(value, clean as object)) return;
    }
    this.bare(value, `a ${view.name}`, keys);
  }
}

function checkBuffer(buffer: ArrayBufferLike): void {
  if (typeof SharedArrayBuffer !== 'undefined' && buffer instanceof SharedArrayBuffer) {
    throw new Refusal('shared memory', 'It can not be sent by value: copy it into an ArrayBuffer.');
  }
  const own = buffer as ArrayBuffer;
  if (own.detached) throw new Refusal('a detached ArrayBuffer', 'It was moved before: keep no part of what is moved.');
  if (own.resizable) throw new Refusal('a resizable ArrayBuffer', 'Send a copy of fixed length: `buffer.slice()`.');
}

/** Refuses a plain object not all of whose keys a loop shows. */
export function refuseHidden(value: object, keys: readonly string[]): never {
  const key = keys.find((name) => !Object.prototype.propertyIsEnumerable.call(value, name));
  throw new Refusal('a non-enumerable property', 'Make it enumerable, or leave it out.', key);
}

/** A collection to which a getter in it has added, or from which it has removed, during the walk. */
export function checkSize(now: number, before: number): void {
  if (now !== before) throw new Refusal('a collection that changes while it is read', 'Send data without accessors.');
}

/** Refuses what is no object and no data. */
export function refusePrimitive(value: unknown): never {
  if (typeof value === 'function') throw new Refusal('a function', 'Send data, or a ref: code does not cross actors.');
  throw new Refusal('a symbol', 'A symbol is unique to its thread: send a string.');
}

export function refuseDepth(): never {
  throw new Refusal(`more than ${DEPTH_MAX} nested levels`, 'Flatten the value, for example into an array of nodes.');
}

function refuseSymbol(key: symbol, what = 'a plain object'): never {
  throw new Refusal(
    `${what} with the symbol key ${String(key)}`,
    'A symbol is unique to its thread: use a string key.',
  );
}

function refuseExtra(key: string | symbol, what: string): never {
  if (typeof key === 'symbol') refuseSymbol(key, what);
  throw new Refusal(`a property added to ${what}`, 'Send the property beside it, in a plain object.', key);
}

/** An empty object may be a builtin (a Date, an Error) that was given Object.prototype: its contents would be lost. */
function checkEmpty(value: object): void {
  if (ObjectPrototype.toString.call(value) !== '[object Object]') {
    throw new Refusal('a builtin whose prototype was replaced', 'Leave the prototypes of builtins as they are.');
  }
}

const FAR = 4_096;

/** The indices that a sparse array has, once it is known to have nothing else. Also those that enumerating does not show. */
export function elementsOf(value: readonly unknown[]): string[] {
  return Object.getOwnPropertyNames(value).slice(0, -1);
}

export function refuseLateMove(): never {
  throw new Refusal(
    'a buffer to be moved that stands before as a copy',
    'Put `move(buffer)` first, and its views after it.',
  );
}

/** An array of that length without elements, and without memory for them. */
export function holes(length: number): unknown[] {
  const array = sparse<unknown[]>([], length);
  array.length = length;
  return array;
}

/** V8 keeps the elements to come in a dictionary, and else makes room for all up to the last. Those that it has stay. */
export function sparse<T extends object>(object: T, length = 0): T {
  // Assigning far past the end does that; assigning an array's `length` would allocate them.
  const last = Math.max(length, FAR) - 1;
  // That index has been assigned: it is data, and has done to the object what it can.
  if (Object.hasOwn(object, last)) return object;
  Reflect.set(object, last, undefined);
  Reflect.deleteProperty(object, last);
  return object;
}

/**
 * Where there are few, no element is a symbol either: to tell, each is looked at, so that those not in the processor's cache come into
 * it side by side.
 */
function isFull(value: readonly unknown[]): boolean {
  const { length } = value;
  const areFew = length <= VALUES_LENGTH_MAX;
  for (let index = 0; index < length; index++) {
    const element = value[index];
    if ((areFew && typeof element === 'symbol') || (element === undefined && !Object.hasOwn(value, index)))
      return false;
  }
  return true;
}

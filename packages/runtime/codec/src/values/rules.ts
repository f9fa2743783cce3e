/**
 * The rules for what can be sent. The copier and the encoder share them, so a value that can be sent within a thread
 * can also be sent across threads. Each rule checks one object, and the caller does the recursion.
 *
 * Non-enumerable properties are left out, as by `structuredClone`.
 *
 * Property attributes are not preserved. A frozen object arrives unfrozen, and an enumerable getter arrives as the
 * value that it last returned. A getter runs again whenever the value is traversed again.
 */

import { isPlaceholder } from '@troupe/protocol';
import { localPrototypeOf } from '@troupe/protocol/internal';
import type { ReferenceHook, ValueInspector } from './inspector.ts';
import { OpenInstances } from './instances.ts';
import { isSharedMemory, Kind, NodeBuffer, newView, rareKind, VIEW_CLASSES, type ViewConstructor } from './kinds.ts';
import { ArrayModels, BuiltinModels, ViewModels } from './models.ts';
import { Refusal } from './refusal.ts';
import { shorten } from './value-path.ts';

/**
 * The maximum nesting depth of a message, counting the outermost container as 1. The codec is recursive, and this depth
 * fits on the smallest default thread stack.
 */
export const DEPTH_MAX = 500;
/** A reference counts as a leaf at any depth, so the data that identifies it gets a few extra levels. */
export const REFERENCE_DEPTH_MAX: number = DEPTH_MAX + 8;

/** Up to this length, listing a view's keys is cheaper than calling `hasExtraProperties`. */
const LISTED_LENGTH_MAX = 8;
/** Up to this length, listing an array's values is cheaper than calling `hasExtraProperties`. */
const VALUES_LENGTH_MAX = 4_096;

const { getPrototypeOf, getOwnPropertySymbols, keys: keysOf, values: valuesOf } = Object;
const { ownKeys } = Reflect;
const { isArray } = Array;
const ObjectPrototype = Object.prototype;
const ArrayPrototype = Array.prototype;

export interface ViewParts {
  readonly view: ViewConstructor;
  /** The index of its class in `VIEW_CLASSES`. */
  readonly number: number;
  readonly byteOffset: number;
  /** The length in elements, or in bytes for a DataView. */
  readonly length: number;
}

export class ValueRules {
  declare readonly inspector: ValueInspector;
  declare readonly references: ReferenceHook | undefined;
  declare readonly arrays: ArrayModels;
  declare readonly builtins: BuiltinModels;
  declare private readonly views: ViewModels;
  readonly instances: OpenInstances = new OpenInstances();
  /** Whether the receiver is in this process, and can be given shared memory. */
  sharesMemory = false;

  constructor(inspector: ValueInspector, references: ReferenceHook | undefined) {
    this.inspector = inspector;
    this.references = references;
    this.arrays = new ArrayModels(inspector);
    this.builtins = new BuiltinModels(inspector);
    this.views = new ViewModels(inspector);
  }

  /** Classifies an object without running user code. @throws Refusal */
  kindOf(value: object): Kind {
    if (this.inspector.isProxy(value)) return this.proxyKind(value);
    // Check for a reference first, because getting the prototype is slower.
    if (this.references?.is(value) === true) return this.referenceKind(value);
    const prototype = getPrototypeOf(value) as object | null;
    if (prototype === ObjectPrototype) return Kind.Plain;
    if (prototype === ArrayPrototype && isArray(value)) return Kind.Array;
    return rareKind(value, prototype);
  }

  private proxyKind(value: object): Kind {
    if (isPlaceholder(value)) return Kind.Instance;
    if (this.references?.is(value) === true) return this.referenceKind(value);
    throw new Refusal('a proxy', 'Send a plain copy instead: `{ ...value }`.');
  }

  private referenceKind(value: object): Kind {
    const refusal = this.references?.refusal?.(value);
    if (refusal !== undefined) throw new Refusal(...refusal);
    return Kind.Reference;
  }

  /** `value` must not be a proxy. */
  isPlainArray(value: object): value is unknown[] {
    // Reading `length` tells the optimizing compiler the hidden class, which makes the prototype a constant.
    return (
      isArray(value) &&
      value.length >= 0 &&
      (getPrototypeOf(value) === ArrayPrototype || localPrototypeOf(value) === ArrayPrototype)
    );
  }

  /** Returns a plain object's enumerable keys in order. @throws Refusal */
  plainKeys(value: object): string[] {
    this.noSymbolKeys(value);
    const names = keysOf(value);
    if (names.length === 0 && !this.builtins.isBare(value, Kind.Plain)) checkEmpty(value);
    return names;
  }

  /** Checks a plain object for symbol keys. @throws Refusal */
  noSymbolKeys(value: object): void {
    const symbols = getOwnPropertySymbols(value);
    if (symbols.length !== 0) checkSymbols(value, symbols);
  }

  /** Returns whether an array has no holes. @throws Refusal if it has properties other than its elements. */
  isDense(value: readonly unknown[]): boolean {
    return (isFull(value) && (this.arrays.isBare(value) || this.isBareArray(value))) || this.isDenseByKeys(value);
  }

  /** Returns true if a quick check finds no extra properties. False is inconclusive. */
  private isBareArray(value: readonly unknown[]): boolean {
    const { length } = value;
    if (length > VALUES_LENGTH_MAX && this.inspector.hasExtraProperties !== undefined)
      return !this.inspector.hasExtraProperties(value, holes(length));
    // Listing values is much cheaper than listing keys, which creates a string per index.
    return valuesOf(value).length === length && getOwnPropertySymbols(value).length === 0;
  }

  private isDenseByKeys(value: readonly unknown[]): boolean {
    const keys = ownKeys(value);
    // Own keys are ordered as indices, then `length`, then added properties.
    const elements = keys.lastIndexOf('length');
    checkAdded(value, keys, elements + 1, 'an array');
    return elements === value.length;
  }

  /** Checks that a built-in other than an array has no added enumerable properties. @throws Refusal */
  bare(value: object, what: string, expected = 0): void {
    checkAdded(value, ownKeys(value), expected, what);
  }

  /** Like `bare`, with a fast path for a Date, a Map, a Set or an ArrayBuffer. @throws Refusal */
  bareOfKind(value: object, kind: Kind, what: string): void {
    if (!this.builtins.isBare(value, kind)) this.bare(value, what);
  }

  /** Validates a view and returns its class, offset and length. @throws Refusal */
  viewParts(value: ArrayBufferView): ViewParts {
    const prototype = localPrototypeOf(value);
    const number = VIEW_CLASSES.findIndex((view) => view?.prototype === prototype);
    const view = VIEW_CLASSES[number] as ViewConstructor;
    this.checkBuffer(value.buffer);
    const width = view.BYTES_PER_ELEMENT;
    const length = value.byteLength / (width ?? 1);
    this.bareView(value, view, length, width === undefined ? 0 : length);
    return { view, number, byteOffset: value.byteOffset, length };
  }

  /** Validates a Node.js Buffer. @throws Refusal */
  nodeBuffer(value: Uint8Array): void {
    this.checkBuffer(value.buffer);
    this.bareView(value, NodeBuffer as unknown as ViewConstructor, value.length, value.length);
  }

  /** Validates the argument of `move`. @throws Refusal */
  movable(value: ArrayBuffer): void {
    if (this.kindOf(value) !== Kind.ArrayBuffer) {
      throw new Refusal('something moved that is no ArrayBuffer', 'Move an ArrayBuffer, or a typed array on one.');
    }
    this.arrayBuffer(value);
  }

  /** Checks a view that is to be moved, and returns its kind. @throws Refusal */
  movableView(view: ArrayBufferView): Kind {
    if (view.byteLength !== view.buffer.byteLength)
      throw new Refusal(
        'a moved view of a part of its ArrayBuffer',
        'Send it without `move`, which would detach the other parts too.',
      );
    const kind = this.kindOf(view);
    if (kind === Kind.NodeBuffer) this.nodeBuffer(view as Uint8Array);
    return kind;
  }

  /** Checks a buffer that is to be copied, moved or shared. @throws Refusal */
  arrayBuffer(value: ArrayBufferLike): void {
    this.bareOfKind(value, Kind.ArrayBuffer, 'an ArrayBuffer');
    this.checkBuffer(value);
  }

  /** Like `bare`, for a typed array, whose indices also count as keys. */
  private bareView(value: ArrayBufferView, view: ViewConstructor, length: number, keys: number): void {
    if (this.views.isBare(value, view)) return;
    const { inspector } = this;
    if (keys > LISTED_LENGTH_MAX && inspector.hasExtraProperties !== undefined) {
      const clean = newView(view, value.buffer, value.byteOffset, length);
      // The view may belong to another realm.
      if (!(value instanceof view)) Object.setPrototypeOf(clean, getPrototypeOf(value));
      if (!inspector.hasExtraProperties(value, clean)) return;
    }
    this.bare(value, `a ${view.name}`, keys);
  }

  private checkBuffer(buffer: ArrayBufferLike): void {
    if (isSharedMemory(buffer)) {
      if (!this.sharesMemory)
        throw new Refusal(
          'a SharedArrayBuffer',
          'Copy the shared memory into an ArrayBuffer to store it or to send it to another process.',
        );
      if ((buffer as SharedArrayBuffer).growable)
        throw new Refusal('a growable SharedArrayBuffer', 'Create it without `maxByteLength`.');
      return;
    }
    const own = buffer as ArrayBuffer;
    if (own.detached) throw new Refusal('a detached ArrayBuffer', 'Do not use a buffer or its views after moving it.');
    if (own.resizable) throw new Refusal('a resizable ArrayBuffer', 'Send a copy of fixed length: `buffer.slice()`.');
  }
}

const isEnumerable = (value: object, key: string | symbol): boolean =>
  ObjectPrototype.propertyIsEnumerable.call(value, key);

/** Rejects a built-in that has an enumerable key after the first `expected`. */
function checkAdded(value: object, keys: readonly (string | symbol)[], expected: number, what: string): void {
  for (let index = keys.length - 1; index >= expected; index--) {
    const key = keys[index] as string | symbol;
    if (isEnumerable(value, key)) rejectExtra(key, what);
  }
}

/** Rejects a collection whose size a getter changed during the traversal. */
export function checkSize(now: number, before: number): void {
  if (now !== before) throw new Refusal('a collection that changes while it is read', 'Send data without accessors.');
}

/** Rejects a function or a symbol. */
export function rejectPrimitive(value: unknown): never {
  if (typeof value === 'function') throw new Refusal('a function', 'Send data or an actor ref instead.');
  throw new Refusal('a symbol', 'Send a string instead.');
}

export function rejectDepth(): never {
  throw new Refusal(`more than ${DEPTH_MAX} nested levels`, 'Flatten the value, for example into an array of nodes.');
}

/** Rejects enumerable symbol keys, except the list of sensitive headers that Node.js adds to HTTP/2 headers. */
function checkSymbols(value: object, symbols: readonly symbol[]): void {
  const isHeaders = getPrototypeOf(value) === null;
  // These are not plain objects, although only a hidden symbol shows it.
  const isExotic = /^\[object (?:Arguments|Module)\]$/.test(ObjectPrototype.toString.call(value));
  for (const key of symbols) {
    if (isHeaders && key.description?.endsWith('sensitiveHeaders') === true) continue;
    if (isExotic || isEnumerable(value, key)) rejectSymbol(key);
  }
}

function rejectSymbol(key: symbol, what = 'a plain object'): never {
  throw new Refusal(`${what} with the symbol key ${shorten(String(key))}`, 'Use a string key instead.');
}

function rejectExtra(key: string | symbol, what: string): never {
  if (typeof key === 'symbol') rejectSymbol(key, what);
  throw new Refusal(`a property added to ${what}`, 'Send the property separately, in a plain object.', key);
}

/**
 * Rejects a built-in, such as a Date, whose prototype was set to Object.prototype. It would arrive as an empty object.
 */
function checkEmpty(value: object): void {
  if (ObjectPrototype.toString.call(value) !== '[object Object]') {
    throw new Refusal('a builtin whose prototype was replaced', 'Do not change the prototypes of built-in objects.');
  }
}

const FAR = 4_096;

/** Returns the indices of a sparse array, including non-enumerable ones. */
export function elementsOf(value: readonly unknown[]): string[] {
  const names = Object.getOwnPropertyNames(value);
  return names.slice(0, names.lastIndexOf('length'));
}

export function rejectLateMove(): never {
  throw new Refusal(
    'a moved buffer that the message has already copied',
    'Put `move(buffer)` before any view of that buffer in the message.',
  );
}

/** Creates an array of `length` holes without allocating storage for them. */
export function holes(length: number): unknown[] {
  const array = sparse<unknown[]>([], length);
  array.length = length;
  return array;
}

/** Makes V8 store the object's elements in a dictionary, so that a high index allocates no slots below it. */
export function sparse<T extends object>(object: T, length = 0): T {
  // Assigning far past the end switches to dictionary mode. Setting an array's `length` would allocate the slots.
  const last = Math.max(length, FAR) - 1;
  // If that index holds real data, it must not be deleted, and assigning it has already had the same effect.
  if (Object.hasOwn(object, last)) return object;
  Reflect.set(object, last, undefined);
  Reflect.deleteProperty(object, last);
  return object;
}

/**
 * Returns true if the array has no holes and, for a short array, no symbols. The symbol check touches every element, so
 * the CPU loads uncached elements in parallel before they are encoded.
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

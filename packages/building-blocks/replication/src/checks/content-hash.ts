/**
 * Hashes what [`differenceOf`](./state-difference.ts) compares, so that two states need not be in memory together.
 *
 * Most of a state consists of small trees, which need no memory to hash. Each other object gets a label, which is the hash of its
 * small parts. A second pass adds its references to labelled objects, so the result does not depend on where a cycle is entered.
 */
import { isDeepStrictEqual, types } from 'node:util';
import { crc32 } from 'node:zlib';
import { instanceParts, isInstance } from '@troupe/protocol';
import { isLongAndSparse, isRecord } from '@troupe/protocol/internal';
import { isStoreInternal } from '@troupe/state-machine/internal';
import type { Work } from './fallback.ts';
import { PrivateFields } from './private-fields.ts';
import { bytesOf, fieldOf, hidesData, isObject, ownKeysOf, typeOf } from './state-difference.ts';
import { hashOf, mix } from './state-digest.ts';

export interface ContentHash {
  readonly hash: number;
  /** The hashes of the state's first fields, which locate a difference. They omit what lies behind a second large object. */
  readonly fields: ReadonlyMap<unknown, number>;
  /** Whether the state holds a function or a native object, whose contents the hash omits. */
  readonly isOpaque: boolean;
}

export interface HashSettings {
  /** The memory that the labels may take. @units bytes */
  readonly bytesMax?: number;
  /**
   * The hashes of small objects near the root, by identity. An object that two states share belongs to the program and not to
   * the state, and may change between their hashes.
   */
  readonly shared?: WeakMap<object, number>;
}

/** The labels of a state exceed `bytesMax`. */
export class TooManyObjects extends Error {}

type Part = readonly [key: unknown, value: unknown];

const VALUES_PER_STEP = 8_192;
const SMALL_VALUES_MAX = 256;
const FIELDS_MAX = 64;
/** A full map needs this much for each entry while it doubles. */
const BYTES_PER_LABEL = 84;
/** From this length on, a native call is faster than a loop. */
const NATIVE_LENGTH_MIN = 128;
const float = new Float64Array(1);
const floatWords = new Int32Array(float.buffer);

/** @throws TooManyObjects */
export function* contentHashOf(state: unknown, settings: HashSettings = {}): Work<ContentHash> {
  using privateFields = new PrivateFields();
  return yield* privateFields.serve(new Hasher(privateFields, settings).hash(state));
}

/** Returns a sentence that names the first field that differs, or undefined if the states are equal. */
export function contentDifference(original: ContentHash, restored: ContentHash): string | undefined {
  if (original.hash === restored.hash) return undefined;
  const [key] = original.fields.entries().find(([key, hash]) => restored.fields.get(key) !== hash) ?? [];
  return `${typeof key === 'string' ? `state.${key}` : 'state'} is restored with other contents.`;
}

class Hasher {
  readonly #privateFields: PrivateFields;
  readonly #settings: HashSettings;
  /** In the order of their discovery. */
  readonly #labels = new Map<object, number>();
  /** The parts of labelled objects that each call of `encode` would create again. */
  readonly #encoded = new Map<object, object>();
  #isOpaque = false;
  /** The values that the walk of the current part has visited. */
  #visited = 0;
  #work = 0;

  constructor(privateFields: PrivateFields, settings: HashSettings) {
    this.#privateFields = privateFields;
    this.#settings = settings;
  }

  *hash(state: unknown): Work<ContentHash> {
    const root = isObject(state) ? state : new Set([Symbol.for('primitive'), state]);
    const labels = this.#labels.set(root, 0);
    const fields = new Map<unknown, number>();
    for (const object of labels.keys())
      labels.set(object, yield* this.#label(object, object === root ? fields : undefined));
    const hashes = new Int32Array(labels.size);
    let at = 0;
    for (const [object, label] of labels)
      hashes[at++] = yield* this.#link(object, label, object === root ? fields : undefined);
    // Equal hashes count once, because a snapshot may store a shared object twice.
    const first = hashes[0] as number;
    const hash = hashes.sort().reduce((sum, each, at) => (each === hashes[at - 1] ? sum : mix(sum, each)), first);
    return { hash, fields, isOpaque: this.#isOpaque };
  }

  /** Hashes the small parts of an object, and adds the others to the labels. */
  *#label(object: object, fields: Map<unknown, number> | undefined): Work<number> {
    let sum = this.#hashOfType(object);
    for (const [key, value] of yield* this.#allPartsOf(object)) {
      if (value === undefined) continue;
      this.#visited = 0;
      const isField = fields !== undefined && fields.size < FIELDS_MAX;
      const hash = isField ? this.#smallOrShared(value) : this.#small(value);
      if (isField) fields.set(key, hash ?? 0);
      sum = addPart(sum, key, hash ?? 0);
      if (this.#isDue(this.#visited)) yield;
    }
    return sum;
  }

  *#link(object: object, label: number, fields: Map<unknown, number> | undefined): Work<number> {
    let sum = label;
    for (const [key, value] of yield* this.#allPartsOf(object)) {
      const other = isObject(value) ? this.#labels.get(value) : undefined;
      if (other !== undefined) sum = addPart(sum, key, other);
      if (other !== undefined && fields?.has(key)) fields.set(key, other);
      if (this.#isDue(0)) yield;
    }
    return sum;
  }

  #isDue(values: number): boolean {
    this.#work += 1 + values;
    if (this.#work < VALUES_PER_STEP) return false;
    this.#work = 0;
    return true;
  }

  #discover(object: object): undefined {
    const { size } = this.#labels;
    if (this.#labels.has(object)) return;
    if ((size & (size - 1)) === 0 && size * BYTES_PER_LABEL > (this.#settings.bytesMax ?? Infinity))
      throw new TooManyObjects();
    this.#labels.set(object, 0);
  }

  #smallOrShared(value: unknown): number | undefined {
    const { shared } = this.#settings;
    const hash = (isObject(value) ? shared?.get(value) : undefined) ?? this.#small(value);
    if (hash !== undefined && isObject(value)) shared?.set(value, hash);
    return hash;
  }

  /**
   * Returns undefined, and adds a label, if the value is large or reaches a cycle or a private field. The walk goes twice as far
   * as a small tree, so that one walk along a linked list labels many of its nodes.
   */
  #small(value: unknown): number | undefined {
    if (++this.#visited > 2 * SMALL_VALUES_MAX) return undefined;
    this.#isOpaque ||= typeof value === 'function';
    if (!isObject(value)) return hashOfValue(value);
    const start = this.#visited;
    const isPlain = Object.getPrototypeOf(value) === Object.prototype;
    const isLarge = this.#labels.has(value) || (!isPlain && !!this.#privateFields.namesOf(value)?.length);
    const hash = isLarge ? this.#large() : isPlain ? this.#smallRecord(value) : this.#smallParts(value);
    return this.#visited - start < SMALL_VALUES_MAX ? hash : this.#discover(value);
  }

  /** Makes every object that is being walked large. */
  #large(): undefined {
    this.#visited += SMALL_VALUES_MAX;
  }

  /** The fast path of `#smallParts`. */
  #smallRecord(record: object): number | undefined {
    const keys = Reflect.ownKeys(record);
    if (keys.length > SMALL_VALUES_MAX) return this.#large();
    let sum = RECORD;
    for (const key of keys) {
      const part = fieldOf(record, key);
      if (part === undefined || isStoreInternal(record, key)) continue;
      const hash = this.#small(part);
      if (hash === undefined) return undefined;
      sum = addPart(sum, key, hash);
    }
    return sum;
  }

  #smallParts(object: object): number | undefined {
    let sum = this.#hashOfType(object);
    for (const [key, part] of partsOf(object, isInstance(object) ? instanceParts(object) : undefined)) {
      if (part === undefined) continue;
      const hash = this.#small(part);
      if (hash === undefined) return undefined;
      sum = addPart(sum, key, hash);
    }
    return sum;
  }

  #hashOfType(object: object): number {
    if (Object.getPrototypeOf(object) === Array.prototype) return LIST;
    this.#isOpaque ||= hidesData(object) && this.#privateFields.namesOf(object) === undefined;
    return hashOfValue(typeOf(object));
  }

  *#allPartsOf(object: object): Work<Iterable<Part>> {
    const encoded = isInstance(object) ? this.#encoded.getOrInsertComputed(object, instanceParts as never) : undefined;
    const names = this.#privateFields.namesOf(object);
    const values = names && (yield* this.#privateFields.valuesOf(object, names));
    return partsOf(
      object,
      encoded,
      values?.map((value, at) => [names?.[at], value]),
    );
  }
}

const addPart = (sum: number, key: unknown, hash: number): number => (sum + mix(hashOfValue(key), hash)) | 0;

function* partsOf(object: object, encoded: object | undefined, hidden?: readonly Part[]): Generator<Part, void, void> {
  if (hidden !== undefined) yield* hidden;
  if (encoded !== undefined) yield ['encode()', encoded];
  if (Array.isArray(object) && !isLongAndSparse(object)) {
    for (let at = 0; at < object.length; at++) yield [at, object[at]];
    if (!hasNamedFields(object)) return yield ['length', object.length];
  } else if (!isRecord(object)) {
    yield* contentsOf(object);
    if (ArrayBuffer.isView(object)) return;
  }
  for (const key of ownKeysOf(object)) if (!isStoreInternal(object, key)) yield [key, fieldOf(object, key)];
}

/** The keys of a long array would take more memory than the array. */
const hasNamedFields = (array: readonly unknown[]): boolean =>
  array.length < SMALL_VALUES_MAX ? Object.keys(array).length > array.length : !isDeepStrictEqual(array, array.slice());

/** Returns what an object holds outside its fields. Keys that are objects are paired with their values by their order. */
function* contentsOf(object: object): Generator<Part, void, void> {
  if (types.isMap(object) || types.isSet(object)) {
    yield ['size', object.size];
    let at = 0;
    for (const [key, value] of object.entries()) {
      if (isObject(key)) yield [`key ${++at}`, key];
      yield [isObject(key) ? at : key, value === undefined ? Symbol.for('undefined') : value];
    }
  } else if (types.isDate(object) || types.isBoxedPrimitive(object)) yield [0, object.valueOf()];
  else if (types.isRegExp(object)) yield [0, `${object}`];
  else yield [0, hashOf(bytesOf(object))];
}

function hashOfValue(value: unknown): number {
  if (typeof value === 'string') return hashOfText(value);
  if (typeof value !== 'number' || (value | 0) === value || Number.isNaN(value))
    return hashOf(typeof value === 'function' ? 'function' : value);
  float[0] = value;
  return mix(floatWords[0] as number, floatWords[1] as number);
}

function hashOfText(text: string): number {
  // UTF-8 has no form for a lone surrogate.
  if (text.length >= NATIVE_LENGTH_MIN && text.isWellFormed()) return crc32(text) | 0;
  let hash = text.length + 1;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ (hash >>> 15) ^ text.charCodeAt(at), 0x2c1b3c6d);
  return hash;
}

const RECORD = hashOfText('Object');
const LIST = hashOfText('Array');

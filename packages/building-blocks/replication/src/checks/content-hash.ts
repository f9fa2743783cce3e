/**
 * Hashes what [`differenceOf`](./state-difference.ts) compares, so that two states need not be in memory together. It keeps
 * no record of an object, unless that object holds many values or reaches a cycle.
 */
import { isDeepStrictEqual, types } from 'node:util';
import { instanceParts, isInstance } from '@troupe/protocol';
import { isLongAndSparse, isRecord } from '@troupe/protocol/internal';
import { isStoreInternal } from '@troupe/state-machine/internal';
import type { Work } from './fallback.ts';
import { PrivateFields } from './private-fields.ts';
import { bytesOf, fieldOf, hidesData, isObject, ownKeysOf, typeOf } from './state-difference.ts';
import { hashOf, mix } from './state-digest.ts';

export interface ContentHash {
  readonly hash: number;
  /** The hashes of the state's first fields, which locate a difference. */
  readonly fields: ReadonlyMap<unknown, number>;
  /** Whether the state holds a function or a native object, whose contents the hash omits. */
  readonly isOpaque: boolean;
}

type Part = readonly [key: unknown, value: unknown];

/** An object whose parts are being hashed. */
interface Frame {
  readonly object: object;
  readonly parts: Iterator<Part>;
  /** The number of values that were visited before this object. */
  readonly start: number;
  /** The key of the current part. */
  key: unknown;
  hash: number;
  reachesCycle: boolean;
}

const VALUES_PER_STEP = 2_048;
/** An object with fewer values is hashed again at each reference to it. */
const REMEMBERED_VALUES_MIN = 256;
const FIELDS_MAX = 64;
const float = new Float64Array(1);
const floatWords = new Int32Array(float.buffer);

export function* contentHashOf(state: unknown): Work<ContentHash> {
  using privateFields = new PrivateFields();
  const first = yield* privateFields.serve(walk(state, privateFields, new Map()));
  // The first round has given each object in a cycle a label, with which the second can tell the references apart.
  const { hash, fields, isOpaque } =
    first.labels.size === 0 ? first : yield* privateFields.serve(walk(state, privateFields, first.labels));
  return { hash, fields, isOpaque };
}

/** Returns a sentence that names the first field that differs, or undefined if the states are equal. */
export function contentDifference(original: ContentHash, restored: ContentHash): string | undefined {
  if (original.hash === restored.hash) return undefined;
  const [key] = original.fields.entries().find(([key, hash]) => restored.fields.get(key) !== hash) ?? [];
  return `${typeof key === 'string' ? `state.${key}` : 'state'} is restored with other contents.`;
}

/**
 * The hash of an object that reaches a cycle would depend on where the walk enters it. A reference to such an object therefore
 * counts only as its label, and its hash is added to the result separately.
 */
function* walk(
  state: unknown,
  privateFields: PrivateFields,
  labels: ReadonlyMap<object, number>,
): Work<ContentHash & { readonly labels: ReadonlyMap<object, number> }> {
  const fields = new Map<unknown, number>();
  const remembered = new Map<object, number>();
  /** The objects on the stack, and the hashes of those that reach a cycle. */
  const cyclic = new Map<object, number>();
  const stack: Frame[] = [];
  const root = [state];
  let isOpaque = false;
  let frame: Frame = { object: root, parts: root.entries(), start: 0, key: 0, hash: 0, reachesCycle: false };
  const add = (hash: number): void => {
    frame.hash = (frame.hash + mix(hashOfValue(frame.key), hash)) | 0;
    if (stack.length === 1 && fields.size < FIELDS_MAX) fields.set(frame.key, hash);
  };
  const addCyclic = (object: object): void => {
    frame.reachesCycle = true;
    add(labels.get(object) ?? 0);
  };
  for (let count = 1; ; count++) {
    if (count % VALUES_PER_STEP === 0) yield;
    const { done, value: part } = frame.parts.next();
    if (done) {
      if (stack.length === 0) break;
      const { object, hash, start, reachesCycle } = frame;
      frame = stack.pop() as Frame;
      if (reachesCycle) {
        cyclic.set(object, hash);
        addCyclic(object);
        continue;
      }
      cyclic.delete(object);
      if (count - start >= REMEMBERED_VALUES_MIN) remembered.set(object, hash);
      add(hash);
      continue;
    }
    const [key, value] = part;
    if (value === undefined) continue;
    frame.key = key;
    isOpaque ||= typeof value === 'function';
    if (!isObject(value)) add(hashOfValue(value));
    else if (remembered.has(value)) add(remembered.get(value) as number);
    else if (cyclic.has(value)) addCyclic(value);
    else {
      const names = privateFields.namesOf(value);
      isOpaque ||= names === undefined && hidesData(value);
      const hidden = names && (yield* privateFields.valuesOf(value, names)).map((each, at): Part => [names[at], each]);
      cyclic.set(value, 0);
      stack.push(frame);
      const hash = hashOf(typeOf(value));
      frame = { object: value, parts: partsOf(value, hidden), start: count, key, hash, reachesCycle: false };
    }
  }
  // Equal hashes count once, because a snapshot may store a shared object twice.
  const hash = new Set(cyclic.values()).values().reduce((sum, each) => (sum + mix(1, each)) | 0, frame.hash);
  return { hash, fields, isOpaque, labels: cyclic };
}

function* partsOf(object: object, hidden: readonly Part[] | undefined): Generator<Part, void, void> {
  if (hidden !== undefined) yield* hidden;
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
  array.length < VALUES_PER_STEP ? Object.keys(array).length > array.length : !isDeepStrictEqual(array, array.slice());

/** Returns what an object holds outside its fields. */
function* contentsOf(object: object): Generator<Part, void, void> {
  if (isInstance(object)) yield ['encode()', instanceParts(object)];
  if (types.isMap(object) || types.isSet(object)) {
    yield ['size', object.size];
    for (const entry of object.entries()) yield isObject(entry[0]) || entry[1] === undefined ? [0, entry] : entry;
  } else if (types.isDate(object) || types.isBoxedPrimitive(object)) yield [0, object.valueOf()];
  else if (types.isRegExp(object)) yield [0, `${object}`];
  else yield [0, hashOf(bytesOf(object))];
}

function hashOfValue(value: unknown): number {
  // UTF-8 has no form for a lone surrogate.
  if (typeof value === 'string') return hashOf(value.isWellFormed() ? value : JSON.stringify(value));
  if (typeof value !== 'number' || (value | 0) === value || Number.isNaN(value))
    return hashOf(typeof value === 'function' ? 'function' : value);
  float[0] = value;
  return mix(floatWords[0] as number, floatWords[1] as number);
}

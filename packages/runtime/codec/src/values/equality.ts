/**
 * The equality of sendable values. Two values are equal if following the same keys in both never leads to a difference.
 *
 * Most values are compared pair by pair, as in Hopcroft and Karp's test for automata. The objects in a Set, or among
 * the keys of a Map, have no obvious partners. A value that has any is compared by partition refinement.
 */

import { type Contents, ContentsReader, type ReferenceIdentity, unmarked } from './contents.ts';

/** Pairs are remembered only after this many, which small values never reach. */
const UNRECORDED_PAIRS = 256;

const { getPrototypeOf, is, keys: keysOf } = Object;
const isEnumerable = Object.prototype.propertyIsEnumerable;
const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

let plainReader: ContentsReader | undefined;

/**
 * Returns whether two values hold the same data, as a message would deliver it.
 *
 * It ignores the order of keys, Maps and Sets, which objects are shared, and the stacks of errors. It compares
 * primitives with `Object.is`, and instances of registered classes by their encoded data. Classes must match, so a
 * `Buffer` differs from a `Uint8Array`. An object that cannot be sent is equal only to itself.
 *
 * @param references Identifies the references in the values.
 * @throws Any error of a getter, or of a class's `encode` function.
 */
export function isSameValue(a: unknown, b: unknown, references?: ReferenceIdentity): boolean {
  if (!isObject(a) && !isObject(b)) return is(a, b);
  const reader = references === undefined ? (plainReader ??= new ContentsReader()) : new ContentsReader(references);
  return new PairComparison(reader).run(a, b) ?? compareByRefinement(a, b, reader);
}

class PairComparison {
  private readonly reader: ContentsReader;
  /** The pairs that remain to be compared, flattened. */
  private readonly pending: unknown[] = [];
  /** A union-find forest of the objects that are assumed to be equal. */
  private parents: Map<object, object> | undefined = undefined;
  private pairs = 0;

  constructor(reader: ContentsReader) {
    this.reader = reader;
  }

  /** Returns `undefined` if it finds a key that is an object. */
  run(first: unknown, second: unknown): boolean | undefined {
    const { pending } = this;
    pending.push(first, second);
    while (pending.length > 0) {
      const b = unmarked(pending.pop());
      const a = unmarked(pending.pop());
      if (is(a, b)) continue;
      if (!isObject(a) || !isObject(b)) return false;
      if (++this.pairs > UNRECORDED_PAIRS && !this.unite(a, b)) continue;
      const isPlain = getPrototypeOf(a) === Object.prototype && getPrototypeOf(b) === Object.prototype;
      const verdict = isPlain ? this.comparePlain(a, b) : this.compare(this.reader.of(a), this.reader.of(b));
      if (verdict !== true) return verdict;
    }
    return true;
  }

  private comparePlain(a: object, b: object): boolean {
    const keys = keysOf(a);
    const others = keysOf(b);
    return (
      keys.length === others.length &&
      keys.every(
        (key, index) =>
          (key === others[index] || isEnumerable.call(b, key)) &&
          this.mayBeEqual((a as Record<string, unknown>)[key], (b as Record<string, unknown>)[key]),
      )
    );
  }

  private compare(a: Contents, b: Contents): boolean | undefined {
    if (a.isUnsendable || a.label !== b.label) return false;
    if (a.bytes !== undefined) return areSameBytes(a.bytes, b.bytes as Uint8Array);
    const others = b.entries instanceof Map ? b.entries : new Map(b.entries);
    let count = 0;
    for (const [key, part] of a.entries) {
      if (isObject(key)) return undefined;
      if (!others.has(key) || !this.mayBeEqual(part, others.get(key))) return false;
      count++;
    }
    return count === others.size;
  }

  /** Compares primitives, and queues objects. */
  private mayBeEqual(a: unknown, b: unknown): boolean {
    if (!isObject(a) && !isObject(b)) return is(a, b);
    this.pending.push(a, b);
    return true;
  }

  /** Returns false if the objects were already assumed to be equal. */
  private unite(a: object, b: object): boolean {
    const parents = (this.parents ??= new Map());
    const [one, other] = [rootOf(a, parents), rootOf(b, parents)];
    if (one !== other) parents.set(one, other);
    return one !== other;
  }
}

function rootOf(value: object, parents: Map<object, object>): object {
  let at = value;
  for (let parent = parents.get(at); parent !== undefined; parent = parents.get(at)) {
    const next = parents.get(parent) ?? parent;
    parents.set(at, next);
    at = next;
  }
  return at;
}

function areSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let index = 0; index < a.length; index++) if (a[index] !== b[index]) return false;
  return true;
}

interface Vertex {
  /** Vertices of different groups are known to differ. */
  group: number;
  edges: readonly (readonly [Vertex, Vertex])[];
}

/** Starts with a group for each label, and splits groups by the groups of their entries until none splits. */
function compareByRefinement(a: unknown, b: unknown, reader: ContentsReader): boolean {
  const vertices = new Map<unknown, Vertex>();
  const negativeZero = Symbol();
  const vertexOf = (marked: unknown): Vertex => {
    const value = unmarked(marked);
    return vertices.getOrInsertComputed(is(value, -0) ? negativeZero : value, () => ({
      group: -1 - vertices.size,
      edges: [],
    }));
  };
  const [first, second] = [vertexOf(a), vertexOf(b)];
  const objects: Vertex[] = [];
  let groups = new Map<string, number>();
  // The loop also visits the vertices that it adds.
  for (const [value, vertex] of vertices) {
    if (!isObject(value)) continue;
    const { label, bytes, entries, isUnsendable } = reader.of(value);
    if (isUnsendable) continue;
    vertex.group = groups.getOrInsert(`${label} ${bytes?.toBase64()}`, groups.size);
    vertex.edges = Array.from(entries, ([key, part]) => [vertexOf(key), vertexOf(part)]);
    objects.push(vertex);
  }
  for (let count = 0; count < groups.size && first.group === second.group;) {
    count = groups.size;
    groups = new Map();
    const signatures = objects.map(
      ({ group, edges }) => `${group} ${edges.map(([key, part]) => `${key.group}:${part.group}`).sort()}`,
    );
    for (const [index, vertex] of objects.entries())
      vertex.group = groups.getOrInsert(signatures[index] as string, groups.size);
  }
  return first.group === second.group;
}

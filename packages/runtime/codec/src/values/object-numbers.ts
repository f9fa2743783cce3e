/**
 * Maps a very large number of objects to their numbers without long pauses. A Map rehashes all of its entries whenever
 * it grows, so the objects are spread over several Maps of different sizes, which grow at different times.
 */

const PARTS = 16;
/** The number of fields that are hashed. Objects that are equal in these fields go to the same Map. */
const FIELDS_LOOKED_AT = 4;
/** A multiplier that keeps a difference in one field from being cancelled by the next. */
const SPREAD = 8_191;
const GOLDEN = (Math.sqrt(5) - 1) / 2;

export class ObjectNumbers {
  private readonly parts: Map<object, number>[] = Array.from({ length: PARTS }, () => new Map());
  /** The object of the last call and its Map, because a `set` usually follows the `get` of the same object. */
  private last: object | undefined = undefined;
  private lastPart = this.parts[0] as Map<object, number>;

  /** The size of the largest Map. */
  get largest(): number {
    return Math.max(...this.parts.map(({ size }) => size));
  }

  get(value: object): number | undefined {
    return this.partOf(value).get(value);
  }

  set(value: object, number: number): void {
    this.partOf(value).set(value, number);
  }

  delete(value: object): void {
    this.partOf(value).delete(value);
  }

  /** Picks a Map so that the sizes form a geometric series from 1 to 2. The Maps then double one after another. */
  private partOf(value: object): Map<object, number> {
    if (value === this.last) return this.lastPart;
    // The sum can round up to 2, hence the modulo.
    this.lastPart = this.parts[Math.trunc(PARTS * Math.log2(1 + hashOf(value))) % PARTS] as Map<object, number>;
    this.last = value;
    return this.lastPart;
  }
}

/**
 * Hashes the first few fields, since JavaScript has no identity hash. They must not change while the object is stored.
 */
function hashOf(value: object): number {
  let hash = 0;
  let left = FIELDS_LOOKED_AT;
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length && left > 0; index++, left--) hash = mixed(hash, value[index]);
    return mixed(hash, value.length);
  }
  // `for...in` would first create a key for every element of a view.
  if (ArrayBuffer.isView(value)) return mixed(0, value.byteLength);
  try {
    for (const key in value) {
      if (left-- === 0) break;
      hash = mixed(hash, (value as Record<string, unknown>)[key]);
    }
  } catch {
    // A getter threw. The encoder reports it when it reads that field.
  }
  return hash;
}

/** Mixes a field into the hash, which stays in the range [0, 1). */
function mixed(hash: number, field: unknown): number {
  const number = typeof field === 'string' ? numberOf(field) : field;
  return typeof number === 'number' && Number.isFinite(number) ? Math.abs((hash * SPREAD + number) * GOLDEN) % 1 : hash;
}

function numberOf(text: string): number {
  const { length } = text;
  let number = length;
  for (let at = Math.max(0, length - 4); at < length; at++) number = 31 * number + text.charCodeAt(at);
  return number;
}

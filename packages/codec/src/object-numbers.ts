/**
 * Numbers of objects, of which there may be very many. A Map that has to grow is made anew in one go: at 131,072 objects that takes
 * 11 ms. So there are several here, each of another size, that grow one after the other.
 */

const PARTS = 16;
/** Of one object. Those that differ in none of them are numbered in one part. */
const FIELDS_LOOKED_AT = 4;
/** So that what differs in one field differs still after the next. */
const SPREAD = 8_191;
const GOLDEN = (Math.sqrt(5) - 1) / 2;

export class ObjectNumbers {
  private readonly parts: Map<object, number>[] = Array.from({ length: PARTS }, () => new Map());

  /** Of what its largest Map holds. */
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

  /** Their sizes are those of a scale from 1 to 2 with equal ratios, so that they double in turn. */
  private partOf(value: object): Map<object, number> {
    // The sum may be rounded up to 2.
    return this.parts[Math.trunc(PARTS * Math.log2(1 + hashOf(value))) % PARTS] as Map<object, number>;
  }
}

/** Of an object a program sees no number, but most differ in what they begin with. That must not change meanwhile. */
function hashOf(value: object): number {
  let hash = 0;
  let left = FIELDS_LOOKED_AT;
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length && left > 0; index++, left--) hash = mixed(hash, value[index]);
    return mixed(hash, value.length);
  }
  // A loop first lists all keys: of a view, one for each element.
  if (ArrayBuffer.isView(value)) return mixed(0, value.byteLength);
  try {
    for (const key in value) {
      if (left-- === 0) break;
      hash = mixed(hash, (value as Record<string, unknown>)[key]);
    }
  } catch {
    // A getter: whoever reads it next says which.
  }
  return hash;
}

/** @returns from 0 up, below 1 */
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

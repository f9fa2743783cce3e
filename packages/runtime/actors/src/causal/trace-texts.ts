/**
 * The strings that trace events refer to by number, in a ring of UTF-16 code units with two halves.
 *
 * A string is written to the current half the first time an event uses it. When that half is full, the other is
 * overwritten. So the newest events always have their strings, and a string survives at least one half's worth of new
 * text.
 *
 * Each string is stored as its length followed by its code units. Its number is its offset, counted across all halves
 * ever written. The number 0 means no string.
 */

export const TEXT_LENGTH_MAX = 120;
/** Replaces a string that has been overwritten. */
export const LOST_TEXT = '…';

/** Offsets wrap around here, long after the events that used the first ones are gone. */
const PLACES = 2 ** 30;
/** The size of a half in code units: per event, minimum and maximum. */
const UNITS_PER_EVENT = 8;
const HALF_MIN = 2 ** 12;
const HALF_MAX = 2 ** 18;

/** Returns the size of the ring in code units, a power of two. @param limit the number of events kept */
export function textUnits(limit: number): number {
  const half = 2 ** Math.ceil(Math.log2(limit * UNITS_PER_EVENT));
  return 2 * Math.min(Math.max(half, HALF_MIN), HALF_MAX);
}

export class TextWriter {
  /** Incremented when the writer switches halves, which invalidates cached numbers. */
  half = 0;
  private readonly units: Uint16Array;
  /** The word in the trace's head that publishes the next offset to readers. */
  private readonly head: Int32Array;
  private readonly known = new Map<string, number>();
  /** Each half starts at offset 1, so that no string has the number 0. */
  private place = 1;

  constructor(units: Uint16Array, head: Int32Array) {
    this.units = units;
    this.head = head;
  }

  /** Returns the number of a string, writing it if necessary. */
  numberOf(text: string): number {
    return this.known.get(text) ?? this.write(text);
  }

  private write(text: string): number {
    const { units } = this;
    const half = units.length / 2;
    const length = Math.min(text.length, TEXT_LENGTH_MAX);
    if ((this.place % half) + 1 + length >= half) {
      this.half++;
      this.known.clear();
      this.place = ((Math.floor(this.place / half) + 1) * half + 1) % PLACES;
    }
    const { place } = this;
    const at = place % units.length;
    units[at] = length;
    for (let unit = 0; unit < length; unit++) units[at + 1 + unit] = text.charCodeAt(unit);
    this.place = place + 1 + length;
    this.head[0] = this.place;
    this.known.set(text, place);
    return place;
  }
}

/** Reads a copy of a `TextWriter`'s ring, which may be corrupt. */
export class TextReader {
  private readonly units: Uint16Array;
  private readonly half: number;
  private readonly last: number;
  private readonly read = new Map<number, string | undefined>([[0, '']]);

  /** @param place the writer's offset, read after the copy was made */
  constructor(units: Uint16Array, place: number) {
    this.units = units;
    this.half = units.length / 2;
    this.last = Math.floor(place / this.half);
  }

  /** Returns undefined for an invalid number. */
  textOf(number: number): string | undefined {
    if (!this.read.has(number)) this.read.set(number, this.find(number));
    return this.read.get(number);
  }

  private find(number: number): string | undefined {
    const { units, half, last } = this;
    if (number < 0 || number >= PLACES) return undefined;
    const age = (last - Math.floor(number / half) + PLACES / half) % (PLACES / half);
    if (age > 1) return LOST_TEXT;
    const at = number % units.length;
    const length = units[at] as number;
    if (length > TEXT_LENGTH_MAX || (at % half) + 1 + length >= half) return undefined;
    return String.fromCharCode(...units.subarray(at + 1, at + 1 + length));
  }
}

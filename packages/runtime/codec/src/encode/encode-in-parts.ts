/**
 * Encodes a value of any size incrementally, so that the caller can yield to other work between parts.
 *
 * A small value is written as usual. For a larger container, the header is written first and then each member in the
 * same way. One step therefore encodes about one part, or one indivisible member such as a long string or an
 * ArrayBuffer.
 */

import { Ext, Token } from '../bytes/wire.ts';
import { Kind } from '../values/kinds.ts';
import type { Shared } from '../values/marks.ts';
import { checkSize } from '../values/rules.ts';
import { EntryStep } from '../values/value-path.ts';
import type { Encoder } from './encoder.ts';

export type Parts = Generator<Uint8Array<ArrayBuffer>, void, undefined>;

/** The minimum part size, which is enough for any header. */
const PART_MIN = 32;
/** A value is short if it fits in this fraction of a part. The writer finds out by trying to write it. */
const SHORT_SHARE = 1 / 8;
const OPENED: ReadonlySet<Kind> = new Set([Kind.Plain, Kind.NullPrototype, Kind.Array, Kind.Map, Kind.Set]);

export class PartWriter {
  private readonly encoder: Encoder;
  private readonly partBytes: number;
  private readonly shortBytes: number;
  private bytes: Uint8Array<ArrayBuffer> = new Uint8Array(0);
  private at = 0;

  constructor(encoder: Encoder, partBytes: number) {
    this.encoder = encoder;
    this.partBytes = Math.max(PART_MIN, partBytes);
    this.shortBytes = Math.max(PART_MIN, Math.trunc(this.partBytes * SHORT_SHARE));
    this.resize(this.partBytes);
  }

  /** @param start Writes the markers at the start of the frame. */
  *frame(start: (at: number) => number, value: unknown): Parts {
    this.at = start(this.at);
    if (!this.isShort(value)) yield* this.writeLong(value);
    if (this.at > 0) yield this.cut();
  }

  /** Writes the value and returns true if it is short and fits in the current part. */
  private isShort(value: unknown): boolean {
    // Fail early, because the encoder scans a whole array before it writes any of it.
    if (Array.isArray(value) && value.length > this.shortBytes) return false;
    return this.fits(value, this.at + this.shortBytes);
  }

  /** Writes the value and returns true if all of it fits below `limit`. */
  private fits(value: unknown, limit: number): boolean {
    this.encoder.out.bind(this.bytes, limit);
    const end = this.encoder.writeWhole(value, this.at);
    this.encoder.out.bind(this.bytes, this.bytes.length);
    if (end === -1) return false;
    this.at = end;
    return true;
  }

  private *writeLong(value: unknown): Parts {
    const { encoder } = this;
    const { out, rules } = encoder;
    const kind = typeof value === 'object' && value !== null ? rules.kindOf(value) : undefined;
    if (kind === Kind.Shared) return yield* this.writeLong((value as Shared<unknown>).value);
    if (kind === undefined || !OPENED.has(kind) || (kind === Kind.Array && !rules.isDense(value as unknown[])))
      return yield* this.writeClosed(value);
    if (this.at + PART_MIN > this.bytes.length) yield this.cut();
    const pointed = encoder.meet(value as object, this.at);
    if (pointed !== -1) {
      this.at = pointed;
      return;
    }
    const level = encoder.enter();
    if (kind === Kind.Map) yield* this.entries(value as Map<unknown, unknown>, level);
    else if (kind === Kind.Set) yield* this.members(value as Set<unknown>, level);
    else if (kind === Kind.Array) yield* this.elements(value as unknown[], level);
    else {
      if (kind === Kind.NullPrototype) this.at = out.openEnded(Ext.NullPrototype, this.at);
      yield* this.fields(value as object, level);
    }
    encoder.depth = level;
  }

  private *fields(value: object, level: number): Parts {
    const { encoder } = this;
    const keys = encoder.rules.plainKeys(value);
    this.at = encoder.out.lengthHeader(0x80, Token.Map16, keys.length, this.at);
    for (const key of keys) {
      encoder.steps[level] = key;
      if (!this.isShort(key)) yield* this.writeLong(key);
      const field = (value as Record<string, unknown>)[key];
      if (!this.isShort(field)) yield* this.writeLong(field);
    }
  }

  private *elements(value: readonly unknown[], level: number): Parts {
    const { encoder } = this;
    const { length } = value;
    this.at = encoder.out.lengthHeader(0x90, Token.Array16, length, this.at);
    for (let index = 0; index < length; index++) {
      encoder.steps[level] = index;
      if (!this.isShort(value[index])) yield* this.writeLong(value[index]);
    }
    checkSize(value.length, length);
  }

  private *entries(value: ReadonlyMap<unknown, unknown>, level: number): Parts {
    const { encoder } = this;
    const { size } = value;
    encoder.rules.bare(value, 'a Map');
    this.at = encoder.out.number(size, encoder.out.openEnded(Ext.Map, this.at));
    const step = (encoder.steps[level] = new EntryStep());
    for (const [key, member] of value) {
      step.atKey(key);
      if (!this.isShort(key)) yield* this.writeLong(key);
      step.atValue();
      if (!this.isShort(member)) yield* this.writeLong(member);
      step.next();
    }
    checkSize(step.index, size);
  }

  private *members(value: ReadonlySet<unknown>, level: number): Parts {
    const { encoder } = this;
    const { size } = value;
    encoder.rules.bare(value, 'a Set');
    this.at = encoder.out.number(size, encoder.out.openEnded(Ext.Set, this.at));
    const step = (encoder.steps[level] = new EntryStep());
    for (const member of value) {
      if (!this.isShort(member)) yield* this.writeLong(member);
      step.next();
    }
    checkSize(step.index, size);
  }

  /** Writes an indivisible value, in an oversized part if necessary. */
  private *writeClosed(value: unknown): Parts {
    if (this.fits(value, this.bytes.length)) return;
    if (this.at > 0) yield this.cut();
    while (!this.fits(value, this.bytes.length)) {
      if (this.bytes.length >= this.encoder.maxBytes) throw this.encoder.tooLarge();
      this.resize(this.bytes.length * 4);
    }
    if (this.bytes.length === this.partBytes) return;
    yield this.cut();
    this.resize(this.partBytes);
  }

  private cut(): Uint8Array<ArrayBuffer> {
    const part = this.bytes.slice(0, this.at);
    this.at = 0;
    return part;
  }

  private resize(length: number): void {
    this.bytes = new Uint8Array(length);
    this.encoder.out.bind(this.bytes, length);
  }
}

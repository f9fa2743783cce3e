/** Plain data too large to be made bytes at once: the same bytes as `plainToBytes` gives of the whole, in parts. */
import { malformed, PlainReader, PlainWriter } from './plain-bytes.ts';

/** A part is about as large: to make it takes a thread less than a millisecond. */
const PART_BYTES = 1 << 16;

export class PartsWriter {
  private readonly writer = new PlainWriter();
  private readonly parts: Uint8Array[] = [];

  /** An array of so many items begins: each comes by a `write`. */
  beginArray(length: number): void {
    this.writer.beginArray(length);
  }

  /** @throws TROUPE_NOT_PLAIN_DATA */
  write(value: unknown): void {
    this.writer.write(value, 1);
  }

  /** A part is full: time to let others go on. */
  isPartOver(): boolean {
    if (this.writer.position < PART_BYTES) return false;
    this.parts.push(this.writer.taken());
    return true;
  }

  end(): readonly Uint8Array[] {
    this.parts.push(this.writer.taken());
    return this.parts;
  }
}

export class PartsReader {
  private readonly reader: PlainReader;
  private pausedAt = 0;

  constructor(bytes: Uint8Array) {
    this.reader = new PlainReader(bytes);
  }

  /** @returns its length: each item comes by a `read` @throws TROUPE_RAFT_SNAPSHOT_MALFORMED, as the others do */
  beginArray(): number {
    return this.reader.beginArray();
  }

  read(): unknown {
    return this.reader.read(1);
  }

  /** As much was read as makes a part: time to let others go on. */
  isPartOver(): boolean {
    if (this.reader.position - this.pausedAt < PART_BYTES) return false;
    this.pausedAt = this.reader.position;
    return true;
  }

  end(): void {
    if (!this.reader.isAtEnd) throw malformed('the end after one value', 'more bytes');
  }
}

/** The bytes of an array of these values, and behind them an `Uint8Array` that comes in parts. */
export function enclose(values: readonly unknown[], parts: readonly Uint8Array[]): readonly Uint8Array[] {
  const writer = new PlainWriter();
  writer.beginArray(values.length + 1);
  for (const value of values) writer.write(value, 1);
  writer.beginBytes(parts.reduce((length, part) => length + part.length, 0));
  return [writer.taken(), ...parts];
}

/** What was enclosed: the values, and the bytes behind them where they stand. @throws TROUPE_RAFT_SNAPSHOT_MALFORMED */
export function disclose(bytes: Uint8Array): { readonly values: readonly unknown[]; readonly inner: Uint8Array } {
  const reader = new PlainReader(bytes);
  const count = reader.beginArray() - 1;
  const values = Array.from({ length: Math.max(0, count) }, () => reader.read(1));
  const inner = reader.bytesInPlace();
  if (!reader.isAtEnd) throw malformed('the end after one value', 'more bytes');
  return { values, inner };
}

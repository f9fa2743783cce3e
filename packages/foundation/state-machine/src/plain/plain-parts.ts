/** Serializes large plain data in parts. Together the parts equal the output of `plainToBytes`. */
import { malformed, PlainReader, PlainWriter } from './plain-bytes.ts';

/** The approximate size of a part, chosen to take less than a millisecond. */
export const PART_BYTES: number = 1 << 16;

/** Reads plain data in parts, for `restoreInTurns`. */
export class PartsReader {
  /** @internal */
  protected readonly reader: PlainReader;
  private pausedAt = 0;

  constructor(bytes: Uint8Array) {
    this.reader = new PlainReader(bytes);
  }

  /** Starts an array and returns its length. Like all methods here, it may throw TROUPE_RAFT_SNAPSHOT_MALFORMED. */
  beginArray(): number {
    return this.reader.beginArray();
  }

  /** Reads the next value. */
  read(): unknown {
    return this.reader.read(1);
  }

  /** Whether a part's worth of bytes has been read. If so, the caller should yield. */
  isPartOver(): boolean {
    if (this.reader.position - this.pausedAt < PART_BYTES) return false;
    this.pausedAt = this.reader.position;
    return true;
  }

  /** Checks that no bytes are left. */
  end(): void {
    if (!this.reader.isAtEnd) throw malformed('the end after one value', 'more bytes');
  }
}

/** Serializes an array of `values` followed by one `Uint8Array` that is given in parts. */
export function enclose<Part extends { readonly length: number }>(
  values: readonly unknown[],
  parts: readonly Part[],
): readonly (Part | Uint8Array)[] {
  const writer = new PlainWriter();
  writer.beginArray(values.length + 1);
  for (const value of values) writer.write(value, 1);
  writer.beginBytes(parts.reduce((length, part) => length + part.length, 0));
  return [writer.taken(), ...parts];
}

/** The inverse of `enclose`. `inner` is a view of `bytes`. @throws TROUPE_RAFT_SNAPSHOT_MALFORMED */
export function disclose(bytes: Uint8Array): { readonly values: readonly unknown[]; readonly inner: Uint8Array } {
  const reader = new PlainReader(bytes);
  const count = reader.beginArray() - 1;
  const values = Array.from({ length: Math.max(0, count) }, () => reader.read(1));
  const inner = reader.bytesInPlace();
  if (!reader.isAtEnd) throw malformed('the end after one value', 'more bytes');
  return { values, inner };
}

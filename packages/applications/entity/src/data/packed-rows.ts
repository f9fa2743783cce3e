/** Encodes a list of immutable rows again and again. If the list has only grown, it encodes only the new rows. */

import { Packr } from 'msgpackr';

/** The header of a MessagePack array with a 32-bit length. */
const HEADER = { bytes: 5, type: 0xdd } as const;
const packr = new Packr({ useRecords: false });

export class PackedRows {
  private rows: readonly unknown[] = [];
  private buffer = Buffer.alloc(HEADER.bytes, HEADER.type);
  private length: number = HEADER.bytes;

  /** Returns a MessagePack array, which is valid until the next call. The caller must not change `rows` afterwards. */
  encode(rows: readonly unknown[]): Uint8Array {
    const hasGrown = this.rows.every((row, index) => row === rows[index]);
    if (!hasGrown) this.length = HEADER.bytes;
    for (let index = hasGrown ? this.rows.length : 0; index < rows.length; index++)
      this.append(packr.pack(rows[index]));
    if (this.buffer.length > 4 * this.length) this.resize(2 * this.length);
    this.rows = rows;
    this.buffer.writeUInt32BE(rows.length, 1);
    return this.buffer.subarray(0, this.length);
  }

  private append(bytes: Uint8Array): void {
    const end = this.length + bytes.length;
    if (end > this.buffer.length) this.resize(2 * end);
    this.buffer.set(bytes, this.length);
    this.length = end;
  }

  private resize(capacity: number): void {
    const buffer = Buffer.alloc(capacity);
    this.buffer.copy(buffer, 0, 0, this.length);
    this.buffer = buffer;
  }
}

/**
 * The large binaries of a frame for another thread. Each is copied once and the copy is transferred, instead of being
 * copied into the frame and out of it. The copies are made last, because a frame may be encoded several times.
 */

/** Below this size, a second copy costs less than a transfer. */
const BYTES_MIN = 30 * 1024;
const PENDING = new ArrayBuffer(0);

export class Attachments {
  byteLength = 0;
  private sources: { readonly bytes: Uint8Array; readonly index: number }[] = [];

  /** Reserves an entry of `transfers` for a copy of `bytes` and returns its index, or -1 if they are too short. */
  add(bytes: Uint8Array, transfers: ArrayBuffer[]): number {
    if (bytes.length < BYTES_MIN) return -1;
    const index = transfers.push(PENDING) - 1;
    this.sources.push({ bytes, index });
    this.byteLength += bytes.length;
    return index;
  }

  copyInto(transfers: ArrayBuffer[]): void {
    for (const { bytes, index } of this.sources) transfers[index] = new Uint8Array(bytes).buffer;
  }

  clear(): void {
    this.sources = [];
    this.byteLength = 0;
  }
}

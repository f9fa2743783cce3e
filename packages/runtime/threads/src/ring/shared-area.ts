/**
 * Shared memory into which a writer encodes the frames that are too large for its ring. A new buffer for each of them
 * would cost a copy and page faults, and V8 runs a full collection for every 64 MB of such buffers.
 *
 * The writer allocates and posts the memory for the first such frame, and a placeholder holds its frame's offset. The
 * writer reuses the bytes once the reader's head has passed the placeholder.
 */

interface Region {
  readonly start: number;
  readonly end: number;
  /** The ring's tail position after the frame's placeholder. */
  readonly position: number;
}

export class SharedArea {
  readonly #size: number;
  #memory: SharedArrayBuffer | undefined;
  /** The regions of unread frames, oldest first. */
  readonly #held: Region[] = [];

  constructor(size: number) {
    this.#size = size;
  }

  /** Returns the longest free range that can follow the newest frame. */
  vacant(): Uint8Array {
    const memory = (this.#memory ??= new SharedArrayBuffer(this.#size));
    const [oldest, newest] = [this.#held[0], this.#held.at(-1)];
    if (oldest === undefined || newest === undefined) return new Uint8Array(memory);
    if (newest.start < oldest.start) return new Uint8Array(memory, newest.end, oldest.start - newest.end);
    const isFrontLonger = oldest.start > this.#size - newest.end;
    return isFrontLonger ? new Uint8Array(memory, 0, oldest.start) : new Uint8Array(memory, newest.end);
  }

  has(bytes: Uint8Array): boolean {
    return bytes.buffer === this.#memory;
  }

  /** Keeps the bytes of a frame, if they are in this area, until the head reaches `position`. */
  hold({ buffer, byteOffset, byteLength }: Uint8Array, position: number): void {
    // Aligned frames are faster to encode and decode.
    if (buffer === this.#memory)
      this.#held.push({ start: byteOffset, end: (byteOffset + byteLength + 7) & ~7, position });
  }

  free(head: number): void {
    const held = this.#held;
    while (held[0] !== undefined && ((head - held[0].position) | 0) >= 0) held.shift();
  }
}

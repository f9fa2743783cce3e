/** Reusable buffers for the inputs of waiting tasks. A new buffer costs page faults and garbage collections. */

const BYTES_MIN_LOG2 = 7;
/** The most memory in buffers that no task uses. Further ones are left to the garbage collector. */
const SPARE_BYTES_MAX = 4 * 2 ** 20;
/** The approximate memory of a buffer, apart from its contents. */
const OVERHEAD = 256;

const log2Of = (length: number): number => Math.max(BYTES_MIN_LOG2, 32 - Math.clz32(length - 1));

export class InputBuffers {
  /** By the logarithm of their size. */
  private readonly spare: ArrayBufferLike[][] = Array.from({ length: 33 }, () => []);
  private spareBytes = 0;

  copy(bytes: Uint8Array): Uint8Array {
    const log2 = log2Of(bytes.length);
    const spare = this.spare[log2]!.pop();
    if (spare !== undefined) this.spareBytes -= OVERHEAD + 2 ** log2;
    const copy = new Uint8Array(spare ?? new ArrayBuffer(2 ** log2), 0, bytes.length);
    copy.set(bytes);
    return copy;
  }

  /** Takes back a result of `copy`. */
  release(copy: Uint8Array): void {
    const log2 = log2Of(copy.length);
    if (this.spareBytes + OVERHEAD + 2 ** log2 > SPARE_BYTES_MAX) return;
    this.spareBytes += OVERHEAD + 2 ** log2;
    this.spare[log2]!.push(copy.buffer);
  }
}

/**
 * The inputs and results of a batch of small tasks, in memory that the pool shares with one thread.
 *
 * The thread claims each task before it starts it, and publishes each result. The pool can close the batch at any time,
 * even after the thread has exited, and then knows which tasks have finished, which is running and which never started.
 */

export const BATCH_TASKS_MAX = 64;
/** A task with a larger input is sent alone. */
export const BATCH_INPUT_BYTES_MAX = 1_024;

/** Word indexes. `OFFSETS` has the start of each input and then of each result, and one more for the last end. */
const CLAIMED = 0;
const FINISHED = 1;
const COUNT = 2;
const OFFSETS = 3;
const HEADER_WORDS = OFFSETS + 2 * BATCH_TASKS_MAX + 1;
/** A flag in the word `CLAIMED`. */
const CLOSED = 1 << 30;
const BYTES = 2 * BATCH_TASKS_MAX * BATCH_INPUT_BYTES_MAX;

/** A batch as it is posted to a thread. All its tasks call the same function. */
export interface BatchOrder {
  readonly url: string;
  readonly name: string;
  readonly memory: SharedArrayBuffer;
}

export class BatchMemory {
  readonly buffer: SharedArrayBuffer;
  private readonly words: Int32Array;
  private readonly bytes: Uint8Array;

  constructor(buffer: SharedArrayBuffer = new SharedArrayBuffer(BYTES)) {
    this.buffer = buffer;
    this.words = new Int32Array(buffer, 0, HEADER_WORDS);
    this.bytes = new Uint8Array(buffer, this.words.byteLength);
  }

  /** Begins a batch. No thread may be using the memory. */
  fill(inputs: readonly Uint8Array[]): void {
    this.words.fill(0, 0, OFFSETS + 1);
    this.words[COUNT] = inputs.length;
    inputs.forEach((input, index) => void this.write(index, input));
  }

  /** Returns the input of the next task, or undefined if there is none or the batch is closed. */
  claim(index: number): Uint8Array | undefined {
    const isClaimed = index < this.count && Atomics.compareExchange(this.words, CLAIMED, index, index + 1) === index;
    return isClaimed ? this.read(index) : undefined;
  }

  /** Publishes the result of the claimed task. @returns false if it does not fit */
  finish(index: number, result: Uint8Array): boolean {
    if (!this.write(this.count + index, result)) return false;
    Atomics.store(this.words, FINISHED, index + 1);
    return true;
  }

  /** Lets no further task start. @returns the number that have started */
  close(): number {
    return Atomics.or(this.words, CLAIMED, CLOSED) & ~CLOSED;
  }

  /** Returns a copy of the results that have been published. */
  results(): Uint8Array[] {
    const finished = Atomics.load(this.words, FINISHED);
    const offsets = this.words.subarray(OFFSETS + this.count);
    const start = offsets[0]!;
    // A view of a plain array would take the results of the whole batch with it to a worker node.
    const copy = Buffer.from(this.bytes.slice(start, offsets[finished]).buffer);
    return Array.from({ length: finished }, (_, index) =>
      copy.subarray(offsets[index]! - start, offsets[index + 1]! - start),
    );
  }

  private get count(): number {
    return this.words[COUNT]!;
  }

  private read(entry: number): Uint8Array {
    return this.bytes.subarray(this.words[OFFSETS + entry], this.words[OFFSETS + entry + 1]);
  }

  private write(entry: number, value: Uint8Array): boolean {
    const start = this.words[OFFSETS + entry]!;
    if (start + value.length > this.bytes.length) return false;
    this.bytes.set(value, start);
    this.words[OFFSETS + entry + 1] = start + value.length;
    return true;
  }
}

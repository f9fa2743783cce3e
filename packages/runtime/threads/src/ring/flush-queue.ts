/**
 * Publishes a node's frames at the end of its turn. Each writer registers on its first unpublished frame (`onPending`),
 * and one microtask flushes them all. A caller that knows its turn is ending can call `flush` directly.
 */
import type { RingWriter } from './writer.ts';

export class FlushQueue {
  readonly #microtask: (task: () => void) => void;
  /**
   * The registered writers are the first `count` entries. Resizing the array would cost more than flushing a writer.
   */
  #writers: (RingWriter | undefined)[] = [];
  #spare: (RingWriter | undefined)[] = [];
  #count = 0;
  readonly #run = (): void => this.flush();

  constructor(microtask: (task: () => void) => void) {
    this.#microtask = microtask;
  }

  /** A writer may register again after publishing a full batch. Flushing it twice is harmless. */
  readonly add = (writer: RingWriter): void => {
    this.#writers[this.#count++] = writer;
    if (this.#count === 1) this.#microtask(this.#run);
  };

  flush(): void {
    const count = this.#count;
    if (count === 0) return;
    const writers = this.#writers;
    this.#writers = this.#spare;
    this.#spare = writers;
    this.#count = 0;
    for (let index = 0; index < count; index++) {
      writers[index]?.flush();
      writers[index] = undefined;
    }
  }
}

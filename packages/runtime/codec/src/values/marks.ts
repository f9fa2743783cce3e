/** Two ways to send without copying: share an immutable value within a thread, or move a buffer across threads. */

/** The wrapper that `share` returns. */
export class Shared<T> {
  readonly value: T;

  constructor(value: T) {
    this.value = value;
  }
}

/** The wrapper that `move` returns. */
export class Moved {
  readonly buffer: ArrayBuffer;
  /** The typed array that arrives in place of the buffer. */
  readonly view?: ArrayBufferView | undefined;

  constructor(value: ArrayBuffer | ArrayBufferView) {
    this.view = ArrayBuffer.isView(value) ? value : undefined;
    this.buffer = (this.view?.buffer ?? value) as ArrayBuffer;
  }
}

/**
 * Marks a value to be passed by reference within a thread, without being copied or validated. Across threads, it is
 * validated and encoded as usual. Neither the sender nor the receiver may change the value afterwards.
 *
 * @returns A wrapper to put anywhere in a message. It is typed as the value that arrives, but has no other use.
 * @example
 * const message = { table: share(Object.freeze([1, 2, 3])) };
 */
export function share<T>(value: T): T {
  return new Shared(value) as unknown as T;
}

/**
 * Marks a buffer to be transferred instead of copied. Sending it detaches the sender's buffer, whose length becomes 0.
 * A typed array or a `Buffer` must cover its whole `ArrayBuffer`.
 *
 * @returns A wrapper to put anywhere in a message. It is typed as the buffer that arrives, but has no other use.
 * @example
 * const message = { pixels: move(new ArrayBuffer(1024)) };
 */
export function move<T extends ArrayBuffer | ArrayBufferView = ArrayBuffer>(buffer: T): T {
  return new Moved(buffer) as unknown as T;
}

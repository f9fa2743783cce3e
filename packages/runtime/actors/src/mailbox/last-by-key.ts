/**
 * An index of the last queued message with each key, for the `coalesce` rule. Without it, every message sent to a full
 * mailbox would need a linear search, just when the actor is overloaded.
 */

import { HELD } from '../cell/cell.ts';
import type { MessageQueue } from './message-queue.ts';

type KeyOf = (payload: never) => unknown;

/** The index for one message kind. */
export class LastByKey {
  private readonly kind: number;
  private readonly keyOf: KeyOf;
  private readonly numbers = new Map<unknown, number>();
  /** The number of the first message that has not been indexed. */
  private next = 0;

  constructor(kind: number, keyOf: KeyOf = () => undefined) {
    this.kind = kind;
    this.keyOf = keyOf;
  }

  /**
   * Returns the position of the last queued message with the same key, or -1.
   *
   * @throws the error of the `key` function
   */
  find(queue: MessageQueue, payload: unknown): number {
    const key = this.keyOf(payload as never);
    this.learn(queue);
    const { first, settled } = queue;
    const number = this.numbers.get(key) ?? -1;
    if (number >= Math.max(first, settled)) return number - first;
    // Search the messages that may have been moved. There are usually few.
    for (let at = Math.min(settled - first, queue.size) - 1; at >= 0; at--)
      if (this.isOfKind(queue, at) && Object.is(this.keyOf(queue.payloadAt(at) as never), key)) return at;
    return -1;
  }

  private learn(queue: MessageQueue): void {
    const { first, settled, size } = queue;
    // Rebuild the index when most of its entries are stale.
    if (this.numbers.size > 2 * size) {
      this.numbers.clear();
      this.next = 0;
    }
    for (let number = Math.max(this.next, first, settled); number < first + size; number++) {
      // Advance first, so that a message whose key function throws is skipped next time.
      this.next = number + 1;
      if (this.isOfKind(queue, number - first))
        this.numbers.set(this.keyOf(queue.payloadAt(number - first) as never), number);
    }
  }

  private isOfKind(queue: MessageQueue, at: number): boolean {
    return (queue.kindAt(at) & ~HELD) === this.kind;
  }
}

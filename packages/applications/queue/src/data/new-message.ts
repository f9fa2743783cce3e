/** A message before the queue has stored it. */

import type { StepId } from '@troupe/entity/internal';

/** The options of a new message. */
export interface MessageOptions {
  /** How long the message waits before its first delivery, in milliseconds. A negative delay means now. @default 0 */
  readonly delay?: number;
  /** The earliest time of its first delivery, instead of `delay`. A time in the past means now. At most ten years ahead. */
  readonly runAt?: Date | number;
  /**
   * Among the ready messages, those with lower numbers are delivered first. It is an integer from -2,097,152 to 2,097,152.
   * A message never overtakes another with its ordering key.
   *
   * @default 0
   */
  readonly priority?: number;
  /**
   * Makes the call safe to repeat. Within the `deduplicationWindow`, a second message with this id is not stored, even
   * if the first has been completed. In a queue, `cancel`, `discard` and `purge` free the id. At most 4,096 characters. Another payload or ordering key is rejected with
   * TROUPE_QUEUE_ID_CONFLICT. Payloads are compared by their encoding, so the order of an object's properties matters.
   */
  readonly deduplicationId?: string;
  /** Messages with the same key are handled one at a time, in the order in which they were stored. At most 128 characters. */
  readonly orderingKey?: string;
}

/** A message that is sent to the queue. */
export interface NewMessage {
  readonly payload: Uint8Array;
  readonly delay: number;
  /** Replaces `delay`, which does not count the time until the queue gets the message. */
  readonly runAt?: number | undefined;
  readonly priority?: number;
  readonly context?: Uint8Array | undefined;
  readonly key: string | undefined;
  readonly deduplicationId: string | undefined;
  /** Identifies the payload and the ordering key, if there is a deduplication id. */
  readonly digest: string | undefined;
  /** The workflow step whose `uniqueKey` is in the deduplication id. The window does not apply to its repeats. */
  readonly step?: StepId;
  /** Names a call that Troupe itself may repeat. It replaces the deduplication id when a cancellation frees that. */
  readonly callId?: string;
  /** The earlier message with the deduplication id, if the producer has found its window ended and acknowledged this one. */
  readonly expiredId?: number | undefined;
  /** Whether a staged message has a note, from which other producers may learn the id that the database gives it. */
  readonly hasNote?: boolean;
  /** When a staged message was sent, by its sender's clock. */
  readonly sentAt?: number;
  /** The subscriptions in the publisher's definition of a topic. They are the same for all messages of a batch. */
  readonly lanes: readonly string[] | undefined;
}

/** The key of a `callId` in the options of `enqueue`. */
export const CALL_ID: unique symbol = Symbol('callId');

/** Returns the ids under which an earlier message may be remembered, with the decisive one first. */
export const idsOf = ({ callId, deduplicationId }: NewMessage): string[] =>
  [...new Set([callId, deduplicationId])].filter((id) => id !== undefined);

/** The result of `enqueue` and `publish`. */
export interface Enqueued {
  /** The id of the message. Ids increase in the order in which a queue or topic stores the messages of producers. */
  readonly id: number;
  /** Whether an earlier message had the same deduplication id. `id` is then that of the earlier message. */
  readonly isDuplicate: boolean;
}

/** In a conflict, an earlier message has the deduplication id with another payload or ordering key. */
export type AddResult = Enqueued | 'conflict';

/** Returns the result of a message whose deduplication id an earlier one has. */
export const repeatOf = (
  { digest }: NewMessage,
  earlier: readonly [id: number, digest: string, ...unknown[]],
): AddResult => (earlier[1] === digest ? { id: earlier[0], isDuplicate: true } : 'conflict');

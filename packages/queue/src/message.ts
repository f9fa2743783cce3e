/** Validates and encodes new messages, and enqueues them from the handlers of entities. */

import { createHash } from 'node:crypto';
import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { EntityContext } from '@troupe/entity';
import { encodeValue, tellReliably } from '@troupe/entity/extension';
import { isTroupeError } from '@troupe/protocol';
import { mustBeInteger } from '@troupe/service-kit';
import { DURATION_MAX, type DurableTopic, type QueueDefinition } from './definitions.ts';
import { queueError } from './errors.ts';

/** The options of a new message. */
export interface MessageOptions {
  /** How long the message waits before its first delivery, in milliseconds. @default 0 */
  readonly delay?: number;
  /**
   * Makes the call safe to repeat. Within the `deduplicationWindow`, a second message with this id is not stored, even
   * if the first has been completed. At most 128 characters.
   */
  readonly deduplicationId?: string;
  /** Messages with the same key are handled one at a time, in the order in which they were stored. At most 128 characters. */
  readonly orderingKey?: string;
}

/** A message that is sent to the queue. */
export interface NewMessage {
  readonly payload: Uint8Array;
  readonly delay: number;
  readonly key: string | undefined;
  readonly deduplicationId: string | undefined;
  /** Identifies the payload and the ordering key, if there is a deduplication id. */
  readonly digest: string | undefined;
  /** The subscriptions in the publisher's definition of a topic. They are the same for all messages of a batch. */
  readonly lanes: readonly string[] | undefined;
}

export const MESSAGE_OPTIONS: readonly string[] = ['delay', 'deduplicationId', 'orderingKey'];
const PAYLOAD_BYTES_MAX = 2 ** 18;
const KEY_LENGTH_MAX = 128;

/** @throws TROUPE_OPTION_INVALID, TROUPE_VALUE_REFUSED, TROUPE_QUEUE_TOO_LARGE */
export function newMessage(
  kind: 'queue' | 'topic',
  target: QueueDefinition<unknown> | DurableTopic<unknown>,
  value: unknown,
  { delay = 0, deduplicationId, orderingKey: key }: MessageOptions,
): NewMessage {
  if (target?.kind !== kind)
    throw optionInvalid(`the ${kind}`, `made by ${kind === 'queue' ? 'defineQueue' : 'defineDurableTopic'}`, target);
  if (delay !== 0)
    mustBeInteger('delay', typeof delay === 'number' && delay > 0 ? Math.ceil(delay) : delay, 0, DURATION_MAX);
  mustBeKey('deduplicationId', deduplicationId);
  mustBeKey('orderingKey', key);
  const payload = encodePayload(target.name, value);
  const digest =
    deduplicationId &&
    createHash('sha256')
      .update(JSON.stringify([key]))
      .update(payload)
      .digest('base64');
  const lanes = target.kind === 'topic' ? target.lanes : undefined;
  return { payload, delay: Math.ceil(delay), key, deduplicationId, digest: digest?.slice(0, 22), lanes };
}

/**
 * Enqueues a message from a handler of a durable entity. The message is saved with the handler's changes, so it is
 * enqueued exactly once, and not at all if the handler throws. It does not wait for the queue's `maxDepth`.
 *
 * @throws TROUPE_ENTITY_READ_ONLY outside such a handler, TROUPE_VALUE_REFUSED, TROUPE_QUEUE_TOO_LARGE, or
 * TROUPE_ENTITY_TOO_LARGE after 1.5 MiB of messages from one handler
 * @example
 * ```ts
 * queue.enqueue(ctx, Emails, { to: state.email });
 * ```
 */
export function enqueue<T>(
  ctx: EntityContext,
  queue: QueueDefinition<T>,
  payload: NoInfer<T>,
  options: MessageOptions = {},
): void {
  mustHaveOnly('queue.enqueue', options, MESSAGE_OPTIONS);
  const message = newMessage('queue', queue, payload, options);
  tellReliably(ctx, ctx?.entity?.(queue.entity, ''), 'addCommitted', message);
}

/** Like `enqueue`, for a topic. */
export function publish<T>(
  ctx: EntityContext,
  topic: DurableTopic<T>,
  payload: NoInfer<T>,
  options: MessageOptions = {},
): void {
  mustHaveOnly('queue.publish', options, MESSAGE_OPTIONS);
  const message = newMessage('topic', topic, payload, options);
  tellReliably(ctx, ctx?.entity?.(topic.entity, ''), 'addCommitted', message);
}

function encodePayload(queue: string, value: unknown): Uint8Array {
  try {
    const bytes = encodeValue('payload', value);
    if (bytes.length <= PAYLOAD_BYTES_MAX) return bytes;
  } catch (error) {
    if (!isTroupeError(error, 'TROUPE_ENTITY_TOO_LARGE')) throw error;
  }
  const message = `Cannot enqueue on '${queue}': the payload exceeds ${PAYLOAD_BYTES_MAX} bytes. Store the data elsewhere, and enqueue its key.`;
  throw queueError('TROUPE_QUEUE_TOO_LARGE', message, { queue, bytesMax: PAYLOAD_BYTES_MAX });
}

function mustBeKey(option: string, key: unknown): void {
  if (key !== undefined && (typeof key !== 'string' || key === '' || key.length > KEY_LENGTH_MAX))
    throw optionInvalid(option, `a string of 1 to ${KEY_LENGTH_MAX} characters`, key);
}

import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import { type ErrorCode, TroupeError } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';
import { checkedDelay } from './durations.ts';

/** The error codes of queues, with their meanings and remedies. */
export const QUEUE_ERRORS = {
  TROUPE_QUEUE_UNKNOWN:
    'The service does not run this queue, topic or subscription. Pass its definition to `queue.start` in every process.',
  TROUPE_QUEUE_OVERLOADED:
    'The queue, or a subscription of the topic, stayed at its `maxDepth` until the timeout, or the handle has 65,536 unsent messages. The message was not stored. Add consumers, or retry later.',
  TROUPE_QUEUE_ID_CONFLICT:
    'The deduplication id was used for another payload or ordering key. The earlier message is unchanged. Use a new id for a new message.',
  TROUPE_QUEUE_TOO_LARGE:
    'The payload exceeds 256 KiB when encoded. Nothing was stored. Store the data elsewhere, and enqueue its key.',
  TROUPE_QUEUE_OUTCOME_UNKNOWN:
    'The message was sent to its queue, but not confirmed. It may be stored. Repeat the call with the same `deduplicationId`.',
  TROUPE_QUEUE_HANDLER_TIMEOUT:
    "A consumer's handler ran for longer than the queue's `timeout`, which counts as a failed attempt. Pass `message.signal` to its I/O, or raise the timeout.",
  TROUPE_QUEUE_MESSAGE_RELEASED:
    "A handler was aborted, because its consumer closed or lost its lease. The message is delivered again, and no attempt was used. If the consumer's thread blocks for long, raise the queue's `lease`.",
  TROUPE_QUEUE_CONSUMER_CRASHED:
    'A message became a dead letter, because four consumers in a row crashed or hung while they had it. Check whether its handler ends or blocks its thread, and requeue it.',
  TROUPE_QUEUE_MESSAGE_REJECTED:
    'A handler threw a `MessageRejection`, so the message became a dead letter without further attempts.',
  TROUPE_QUEUE_MESSAGE_RETRY:
    'A handler threw a `MessageRetry` to choose the delay before its next attempt. In a dead letter, no attempt was left.',
  TROUPE_QUEUE_MESSAGE_CANCELLED:
    'A handler was aborted, because `queues.cancel` was called for its message. The message is not delivered again.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const queueError: ErrorFactory<keyof typeof QUEUE_ERRORS> = createError;

/**
 * Throw it from a consumer's handler if another attempt cannot succeed. The message becomes a dead letter immediately.
 *
 * @example
 * ```ts
 * if (!address.includes('@')) throw new MessageRejection('not an email address');
 * ```
 */
export class MessageRejection extends TroupeError {
  constructor(message: string, options?: { readonly cause?: unknown }) {
    super('TROUPE_QUEUE_MESSAGE_REJECTED', message, options);
  }
}

/** The options of a `MessageRetry`. */
export interface MessageRetryOptions {
  /** The milliseconds until the next delivery, up to ten years. A negative delay means now. */
  readonly delay: number;
  /** With false, the message is postponed without a failed attempt, however often that happens. @default true */
  readonly usesAttempt?: boolean;
  /** The error that led to the retry. */
  readonly cause?: unknown;
}

/**
 * Throw it from a consumer's handler to replace the backoff before the next attempt.
 *
 * @throws TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * if (response.status === 429) throw new MessageRetry('rate limited', { delay: 60_000, usesAttempt: false });
 * ```
 */
export class MessageRetry extends TroupeError {
  /** The milliseconds until the next delivery. */
  readonly delay: number;
  /** Whether the delivery counts as a failed attempt. */
  readonly usesAttempt: boolean;

  constructor(message: string, options: MessageRetryOptions) {
    mustHaveOnly('a MessageRetry', options, ['delay', 'usesAttempt', 'cause']);
    const { delay, usesAttempt = true, ...details } = options;
    if (typeof usesAttempt !== 'boolean') throw optionInvalid('usesAttempt', 'true or false', usesAttempt);
    super('TROUPE_QUEUE_MESSAGE_RETRY', message, details);
    this.delay = checkedDelay(delay);
    this.usesAttempt = usesAttempt;
  }
}

export function unknownQueue(name: unknown): Error {
  const text = String(name).slice(0, 200);
  const message = `The service does not run a queue or subscription '${text}' with this definition. Pass it to queue.start.`;
  return queueError('TROUPE_QUEUE_UNKNOWN', message, { queue: text }, undefined, 'invalid');
}

export function idConflict(queue: string, id: string | undefined): TroupeError {
  const message = `Cannot enqueue on '${queue}': the deduplication id ${JSON.stringify(id)} was used for another payload or ordering key. Use a new id.`;
  return queueError('TROUPE_QUEUE_ID_CONFLICT', message, { queue, deduplicationId: id });
}

export function unconfirmed(queue: string, cause?: unknown): TroupeError {
  const message = `A message was sent to '${queue}', but not confirmed. Repeat the call with the same deduplicationId.`;
  return queueError('TROUPE_QUEUE_OUTCOME_UNKNOWN', message, { queue }, cause);
}

export const closed = (name: string): Error =>
  createError('TROUPE_SERVICE_CLOSED', `The handle of '${name}' is closed. Attach again.`, { name });

/** Validates and encodes new messages, and enqueues them from the handlers of entities. */

import { createHash } from 'node:crypto';
import { types } from 'node:util';
import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { EntityContext } from '@troupe/entity';
import { encodeValue, kernelOf, tellReliably } from '@troupe/entity/extension';
import { hasCallersKey, stepNamedBy } from '@troupe/entity/internal';
import { isTroupeError } from '@troupe/protocol';
import { createError, mustBeInteger } from '@troupe/service-kit';
import { isCompensationKey } from '@troupe/service-kit/internal';
import { PRIORITY_MAX } from '../data/format.ts';
import { CALL_ID, type MessageOptions, type NewMessage } from '../data/new-message.ts';
import { checkedDelay, DURATION_MAX } from '../durations.ts';
import { queueError } from '../errors.ts';
import type { DurableTopic, QueueDefinition } from './definitions.ts';
import { captureContext } from './tracing.ts';

export const MESSAGE_OPTIONS: readonly string[] = ['delay', 'runAt', 'priority', 'deduplicationId', 'orderingKey'];
const PAYLOAD_BYTES_MAX = 2 ** 18;
const KEY_LENGTH_MAX = 128;
const ID_LENGTH_MAX = 4_096;

/** @throws TROUPE_OPTION_INVALID, TROUPE_VALUE_REFUSED, TROUPE_QUEUE_TOO_LARGE */
export function newMessage(
  kernel: BareKernel,
  kind: 'queue' | 'topic',
  target: QueueDefinition<unknown> | DurableTopic<unknown>,
  value: unknown,
  options: MessageOptions & { readonly signal?: AbortSignal | undefined; readonly [CALL_ID]?: string | undefined },
): NewMessage {
  const { orderingKey: key, priority = 0 } = options;
  if (target?.kind !== kind)
    throw optionInvalid(`the ${kind}`, `made by ${kind === 'queue' ? 'defineQueue' : 'defineDurableTopic'}`, target);
  const { delay, runAt } = timingOf(kernel, options);
  if (priority !== 0) mustBeInteger('priority', priority, -PRIORITY_MAX, PRIORITY_MAX);
  const deduplicationId = storedId(options.deduplicationId, kernel);
  mustBeKey('orderingKey', key);
  const payload = encodePayload(target.name, value);
  const digest =
    deduplicationId &&
    createHash('sha256')
      .update(JSON.stringify([key]))
      .update(payload)
      .digest('base64');
  const lanes = target.kind === 'topic' ? target.lanes : undefined;
  const context = captureContext(kernel);
  const message = {
    payload,
    delay,
    runAt,
    priority,
    context,
    key,
    deduplicationId,
    digest: digest?.slice(0, 22),
    lanes,
  };
  if (options.deduplicationId === undefined) return message;
  const step = stepNamedBy(options.deduplicationId, options.signal);
  const callId = hasCallersKey(options.deduplicationId, options.signal) ? deduplicationId : storedId(options[CALL_ID]);
  return step ? { ...message, step } : callId ? { ...message, callId } : message;
}

function timingOf(kernel: BareKernel, { delay, runAt }: MessageOptions): Pick<NewMessage, 'delay' | 'runAt'> {
  if (runAt === undefined) return { delay: delay === undefined ? 0 : checkedDelay(delay), runAt };
  if (delay !== undefined) throw optionInvalid('delay', 'absent with runAt', delay);
  const time = types.isDate(runAt) ? runAt.getTime() : runAt;
  const now = kernel.host.clock.wall();
  if (!Number.isFinite(time) || time - now > DURATION_MAX)
    throw optionInvalid('runAt', 'a Date or milliseconds since the Unix epoch, at most ten years ahead', runAt);
  return { delay: checkedDelay(time - now), runAt: Math.ceil(time) };
}

/**
 * Enqueues a message from a handler of a durable entity. The message is saved with the handler's changes, so it is
 * enqueued exactly once, and not at all if the handler throws. It does not wait for the queue's `maxDepth`, and
 * becomes a dead letter if its deduplication id is in conflict.
 *
 * @throws TROUPE_ENTITY_READ_ONLY outside such a handler, TROUPE_VALUE_REFUSED, TROUPE_QUEUE_TOO_LARGE, or
 * TROUPE_ENTITY_TOO_LARGE beyond the limit on one handler's tells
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
  const message = newMessage(kernelOfHandler(ctx), 'queue', queue, payload, options);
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
  const message = newMessage(kernelOfHandler(ctx), 'topic', topic, payload, options);
  tellReliably(ctx, ctx?.entity?.(topic.entity, ''), 'addCommitted', message);
}

function kernelOfHandler(ctx: EntityContext): BareKernel {
  if (ctx?.hostContext !== undefined) return kernelOf(ctx);
  const message =
    "Cannot store a message with this ctx: only a running handler of a durable entity can. Use the service's handle elsewhere.";
  throw createError('TROUPE_ENTITY_READ_ONLY', message);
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

/**
 * Returns the form in which a deduplication id is stored. A step and its compensation have the same key, so for a new
 * message, `kernel` tells which of them is running.
 */
export function storedId(id: string | undefined, kernel?: BareKernel): string | undefined {
  if (id === undefined) return undefined;
  mustBeKey('deduplicationId', id, ID_LENGTH_MAX);
  const short = id.length <= KEY_LENGTH_MAX ? id : `sha256:${createHash('sha256').update(id, 'utf16le').digest('hex')}`;
  return kernel !== undefined && isCompensationKey(kernel, id) ? `${short} (compensation)` : short;
}

export function mustBeKey(option: string, key: unknown, lengthMax: number = KEY_LENGTH_MAX): void {
  if (key !== undefined && (typeof key !== 'string' || key === '' || key.length > lengthMax))
    throw optionInvalid(option, `a string of 1 to ${lengthMax} characters`, key);
}

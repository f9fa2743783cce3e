/** The definitions of queues and topics. */

import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { EntityDefinition } from '@troupe/entity';
import { mustBeInteger } from '@troupe/service-kit';
import { type RetryOptions, workPolicy } from '@troupe/service-kit/internal';
import type { LaneSettings, Settings } from '../data/format.ts';
import { DURATION_MAX } from '../durations.ts';
import { defineQueueEntity, type QueueProtocol } from '../entity/queue-entity.ts';
import { unknownQueue } from '../errors.ts';
import { nameOfLane } from '../lanes/lane.ts';

/** How the messages of a queue or subscription are delivered. Times are in milliseconds. */
export interface DeliveryOptions {
  /** The attempts before a message becomes a dead letter, and the delays between them. @default 10 attempts, with a backoff from 1 s to 5 min */
  readonly retry?: RetryOptions;
  /** How long one attempt may take. @default 300000 */
  readonly timeout?: number;
  /**
   * How long a consumer may be unresponsive before its messages go to others. It renews its lease by itself.
   * A handler may block a worker thread for this long, even if the node's `hangTimeout` is shorter.
   *
   * @default 30000
   */
  readonly lease?: number;
  /** Delivers at most `max` messages in any period of `per`, to all consumers together. Retries count too. */
  readonly rateLimit?: { readonly max: number; readonly per: number };
}

/** How a queue or topic accepts messages. */
export interface AdmissionOptions {
  /** The number of unfinished messages, of the queue or of any subscription, from which producers wait. @default 1000000 */
  readonly maxDepth?: number;
  /** How long a deduplication id is remembered after its message was enqueued, in milliseconds. @default one day */
  readonly deduplicationWindow?: number;
}

/** The options of `defineQueue`. */
export interface QueueOptions extends AdmissionOptions, DeliveryOptions {}

/** The options of `defineDurableTopic`. */
export interface DurableTopicOptions extends AdmissionOptions {
  /**
   * Up to 32 subscriptions, by name. Each gets every message that is published while it is listed here. One that is removed
   * keeps its stored messages, which are delivered if it is listed again.
   */
  readonly subscriptions: Readonly<Record<string, DeliveryOptions>>;
}

/** What a definition and its subscriptions have in common. */
export interface Named<T> {
  /** The name of the queue or topic, or `topic/subscription`. */
  readonly name: string;
  /** Carries the type of the payload. It is always undefined. */
  readonly payloadType?: T;
  /** @internal */
  readonly entity: EntityDefinition<QueueProtocol>;
  /** @internal */
  readonly queueSettings: Settings;
}

/** A queue, or a subscription of a topic: the source of a consumer. */
export interface Subscription<T> extends Named<T> {
  /** @internal */
  readonly lane: string;
  /** @internal */
  readonly settings: LaneSettings;
}

/** A queue, as returned by `defineQueue`. */
export interface QueueDefinition<T> extends Subscription<T> {
  /** Distinguishes it from a topic. */
  readonly kind: 'queue';
}

/** A topic, as returned by `defineDurableTopic`. */
export interface DurableTopic<T> extends Named<T> {
  /** Distinguishes it from a queue. */
  readonly kind: 'topic';
  /** @internal */
  readonly lanes: readonly string[];
  /** Returns a subscription, for `consume` and for dead letters. @throws TROUPE_QUEUE_UNKNOWN */
  subscription(name: string): Subscription<T>;
}

const ADMISSION = ['maxDepth', 'deduplicationWindow'];
const DELIVERY = ['retry', 'timeout', 'lease', 'rateLimit'];
const SUBSCRIPTIONS_MAX = 32;

/**
 * Defines a durable queue. Call it at the top level of a module, and pass the result to `start`.
 *
 * @param meta The module's `import.meta`.
 * @param name The name under which it is stored: up to 128 letters, digits, dots, dashes or underscores.
 * @param options They can change between restarts. Stored payloads are not migrated, so handlers must accept old ones.
 * @throws TROUPE_DEFINITION_INVALID, TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * export const Emails = defineQueue<{ to: string }>(import.meta, 'Emails', { retry: { attempts: 5 } });
 * ```
 */
export function defineQueue<T = unknown>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  options: QueueOptions = {},
): QueueDefinition<T> {
  mustHaveOnly('a queue', options, [...ADMISSION, ...DELIVERY]);
  const settings = laneSettings(options);
  const queueSettings = settingsOf(name, options, new Map([['', settings]]));
  const entity = defineQueueEntity(meta, queueSettings);
  return { kind: 'queue', name, entity, queueSettings, lane: '', settings };
}

/**
 * Defines a durable topic. Each subscription is a queue of its own, with a copy of every message. Call it at the top
 * level of a module, and pass the result to `start`.
 *
 * @throws TROUPE_DEFINITION_INVALID, TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * export const Orders = defineDurableTopic<string>(import.meta, 'Orders', { subscriptions: { mail: {}, audit: {} } });
 * ```
 */
export function defineDurableTopic<T = unknown>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  options: DurableTopicOptions,
): DurableTopic<T> {
  mustHaveOnly('a topic', options, [...ADMISSION, 'subscriptions']);
  mustBeObject('subscriptions', options.subscriptions);
  const lanes = new Map<string, LaneSettings>();
  for (const [lane, delivery] of Object.entries(options.subscriptions)) {
    if (!/^[\w.-]{1,64}$/.test(lane))
      throw optionInvalid('the name of a subscription', 'up to 64 letters, digits, dots, dashes or underscores', lane);
    mustHaveOnly('a subscription', delivery, DELIVERY);
    lanes.set(lane, laneSettings(delivery));
  }
  mustBeInteger('the number of subscriptions', lanes.size, 1, SUBSCRIPTIONS_MAX);
  const queueSettings = settingsOf(name, options, lanes);
  const entity = defineQueueEntity(meta, queueSettings);
  const subscription = (lane: string): Subscription<T> => {
    const settings = lanes.get(lane);
    if (settings === undefined) throw unknownQueue(`${name}/${String(lane)}`);
    return { name: nameOfLane(name, lane), entity, queueSettings, lane, settings };
  };
  return { kind: 'topic', name, entity, queueSettings, lanes: [...lanes.keys()], subscription };
}

function settingsOf(name: string, options: AdmissionOptions, lanes: Settings['lanes']): Settings {
  const { maxDepth = 1_000_000, deduplicationWindow = 24 * 3_600_000 } = options;
  mustBeInteger('maxDepth', maxDepth, 1);
  mustBeInteger('deduplicationWindow', deduplicationWindow, 1, DURATION_MAX);
  return { name, maxDepth, deduplicationWindow, lanes };
}

function laneSettings({ retry = {}, timeout = 300_000, lease = 30_000, rateLimit }: DeliveryOptions): LaneSettings {
  mustBeInteger('timeout', timeout, 1, DURATION_MAX);
  mustBeInteger('lease', lease, 100, DURATION_MAX);
  if (rateLimit !== undefined) {
    mustHaveOnly('rateLimit', rateLimit, ['max', 'per']);
    mustBeInteger('rateLimit.max', rateLimit.max, 1);
    mustBeInteger('rateLimit.per', rateLimit.per, 1, DURATION_MAX);
  }
  mustBeObject('retry', retry);
  const policy = workPolicy('retry', retry, timeout);
  if (policy.backoff.max > DURATION_MAX)
    throw optionInvalid('retry.backoff.max', 'at most ten years', policy.backoff.max);
  return { retry: policy, lease, rateLimit: rateLimit && { ...rateLimit } };
}

import { optionInvalid } from '@troupe/actors';
import { type Description, decodeOn, EntityServiceHandle, kernelOf } from '@troupe/entity/extension';
import {
  checkRequestOptions,
  type Lifetime,
  mustBeInteger,
  type RequestOptions,
  TIMEOUT_DEFAULT,
} from '@troupe/service-kit';
import { type ConsumeOptions, type Consumer, RunningConsumer } from './consumer.ts';
import { type DurableTopic, defineQueue, type Named, type QueueDefinition, type Subscription } from './definitions.ts';
import type { Message } from './delivery.ts';
import { closed, unknownQueue } from './errors.ts';
import type { StoredError } from './format.ts';
import { MESSAGE_OPTIONS, type MessageOptions, newMessage } from './message.ts';
import { type Enqueued, Producer } from './producer.ts';
import type { QueueRef, QueueStats } from './queue-entity.ts';

/** The options of `enqueue` and `publish`. The timeout includes the wait for a full queue. */
export interface EnqueueOptions extends MessageOptions, RequestOptions {}

/** The options of `deadLetters`. */
export interface DeadLetterOptions extends RequestOptions {
  /** Lists only greater ids. Pass the last id of a page to get the next one. */
  readonly after?: number | undefined;
  /** The most dead letters, from 1 to 1,000. A page also ends after 512 KiB of payloads. @default 100 */
  readonly limit?: number;
}

/** A message that is no longer delivered. Times are in milliseconds since the Unix epoch. */
export interface DeadLetter<T> extends Omit<Message<T>, 'attempt' | 'signal'> {
  /** The number of failed attempts. */
  readonly attempts: number;
  /** When it became a dead letter. */
  readonly failedAt: number;
  /** The last error. */
  readonly error: StoredError;
}

const PREFIX = 'queue:';

/** A handle to the queues and topics of a system, returned by `start` and `attach`. */
export class Queues extends EntityServiceHandle {
  readonly #lifetime: Lifetime;
  /** The URL of each definition that the service runs, by the name of its entity. */
  readonly #urls: ReadonlyMap<string, string>;
  readonly #refs = new Map<string, QueueRef>();
  readonly #producers = new Map<string, Producer>();
  readonly #consumers = new Set<Consumer>();

  /** @internal */
  constructor(lifetime: Lifetime, definitions: Description['definitions']) {
    super(lifetime, 'queue');
    this.#lifetime = lifetime;
    this.#urls = new Map(definitions.map(({ name, url }) => [name, url]));
    lifetime.defer(() => Promise.all([...this.#consumers].map((each) => each.close())));
  }

  /**
   * Stores a message, and resolves when it is durable. While the queue is at its `maxDepth`, it waits. The messages of
   * one handle are stored in the order of the calls.
   *
   * @throws (rejects) TROUPE_QUEUE_OVERLOADED, TROUPE_QUEUE_ID_CONFLICT, TROUPE_QUEUE_TOO_LARGE, TROUPE_QUEUE_UNKNOWN or
   * TROUPE_VALUE_REFUSED. After TROUPE_QUEUE_OUTCOME_UNKNOWN, repeat the call with the same `deduplicationId`.
   */
  enqueue<T>(queue: QueueDefinition<T>, payload: NoInfer<T>, options: EnqueueOptions = {}): Promise<Enqueued> {
    return this.#send('queue', queue, payload, options);
  }

  /** Like `enqueue`, for a topic. The message is stored for all its subscriptions, or for none. */
  publish<T>(topic: DurableTopic<T>, payload: NoInfer<T>, options: EnqueueOptions = {}): Promise<Enqueued> {
    return this.#send('topic', topic, payload, options);
  }

  /**
   * Runs `handler` on this thread for messages of a queue or subscription. A message is completed when the handler
   * returns, and retried if it throws. Delivery is at least once, so the handler must be idempotent.
   *
   * @throws TROUPE_QUEUE_UNKNOWN, TROUPE_OPTION_INVALID, TROUPE_SERVICE_CLOSED
   * @example
   * ```ts
   * queues.consume(Emails, ({ payload, signal }) => send(payload, signal), { concurrency: 8 });
   * ```
   */
  consume<T>(
    source: Subscription<T>,
    handler: (message: Message<T>) => unknown,
    options: ConsumeOptions = {},
  ): Consumer {
    const { host, isShared } = this.#lifetime;
    if (isShared) throw optionInvalid('the owner of a consumer', "a system or an actor's ctx", 'a shared handle');
    if (source?.lane === undefined) throw optionInvalid('the source', 'a queue, or topic.subscription(name)', source);
    this.#mustRun(source);
    const consumer = new RunningConsumer(host, source, handler, options, () => this.#consumers.delete(consumer));
    this.#consumers.add(consumer);
    return consumer;
  }

  /** Returns the counts of every queue and subscription that the service runs. */
  async list(options: RequestOptions = {}): Promise<QueueStats[]> {
    const limits = this.#limits('queues.list', options);
    const refs = [...this.#urls.keys()].map((name) => this.#locate(name.slice(PREFIX.length)).ref);
    return (await Promise.all(refs.map((ref) => ref.ask.stats(undefined, limits)))).flat();
  }

  /** Returns the counts of one queue or subscription. Like the calls below, it also takes a name from `list`. */
  async stats(source: Subscription<unknown> | string, options: RequestOptions = {}): Promise<QueueStats> {
    const limits = this.#limits('queues.stats', options);
    const { ref, name } = this.#locate(source);
    const stats = (await ref.ask.stats(undefined, limits)).find((each) => each.name === name);
    if (stats === undefined) throw unknownQueue(name);
    return stats;
  }

  /** Returns a page of dead letters, in the order of their ids. Read on until a page is empty. */
  async deadLetters<T = unknown>(
    source: Subscription<T> | string,
    options: DeadLetterOptions = {},
  ): Promise<DeadLetter<T>[]> {
    const limits = this.#limits('queues.deadLetters', options, ['after', 'limit']);
    const { after = 0, limit = 100 } = options;
    mustBeInteger('after', after, 0);
    mustBeInteger('limit', limit, 1, 1_000);
    const { ref, lane } = this.#locate(source);
    const kernel = kernelOf(this.#lifetime.host.owner);
    const entries = await ref.ask.deadLetters({ lane, after, limit }, limits);
    return entries.map(({ id, payload: bytes, key: orderingKey, enqueuedAt, attempts, failedAt, error }) => {
      const payload = decodeOn(kernel, 'queue', bytes as Uint8Array) as T;
      return { id, payload, orderingKey, enqueuedAt, attempts, failedAt, error };
    });
  }

  /**
   * Puts a dead letter back at the end of its queue, with the same id and no used attempts.
   *
   * @returns false if there is no such dead letter, for example because an earlier call has requeued it
   */
  requeue(source: Subscription<unknown> | string, id: number, options: RequestOptions = {}): Promise<boolean> {
    return this.#resolve(source, id, true, options);
  }

  /** Deletes a dead letter. @returns whether it existed */
  discard(source: Subscription<unknown> | string, id: number, options: RequestOptions = {}): Promise<boolean> {
    return this.#resolve(source, id, false, options);
  }

  async #send(
    kind: 'queue' | 'topic',
    target: QueueDefinition<unknown> | DurableTopic<unknown>,
    payload: unknown,
    options: EnqueueOptions,
  ): Promise<Enqueued> {
    checkRequestOptions(kind === 'queue' ? 'queues.enqueue' : 'queues.publish', options, MESSAGE_OPTIONS);
    const message = newMessage(kind, target, payload, options);
    this.#mustRun(target);
    const { name } = target;
    if (!this.#producers.has(name))
      this.#producers.set(name, new Producer(this.#lifetime, name, this.#locate(name).ref));
    return await (this.#producers.get(name) as Producer).send(message, options);
  }

  async #resolve(
    source: Subscription<unknown> | string,
    id: number,
    isRequeued: boolean,
    options: RequestOptions,
  ): Promise<boolean> {
    const limits = this.#limits(isRequeued ? 'queues.requeue' : 'queues.discard', options);
    mustBeInteger('id', id, 1);
    const { ref, lane } = this.#locate(source);
    return await ref.ask.resolve({ lane, id, isRequeued }, limits);
  }

  #limits(what: string, options: RequestOptions, others?: readonly string[]): RequestOptions {
    checkRequestOptions(what, options, others);
    if (this.#lifetime.isClosed) throw closed(this.name);
    const { timeout = TIMEOUT_DEFAULT, signal } = options;
    return signal === undefined ? { timeout } : { timeout, signal };
  }

  #mustRun(definition: Named<unknown>): void {
    if (this.#lifetime.isClosed) throw closed(this.name);
    const { entity, name } = definition ?? {};
    if (entity === undefined || this.#urls.get(entity.name) !== entity.url) throw unknownQueue(name);
  }

  /** All queues have the same handlers, so this thread need not load a definition to call its entity. */
  #locate(source: Subscription<unknown> | string): { name: string; lane: string; ref: QueueRef } {
    if (typeof source !== 'string') this.#mustRun(source);
    const name = typeof source === 'string' ? source : source.name;
    const [queue = '', ...lane] = name.split('/');
    if (!this.#urls.has(PREFIX + queue)) throw unknownQueue(name);
    const kernel = kernelOf(this.#lifetime.host.owner) as never;
    const ref = this.#refs.get(queue) ?? defineQueue({ url: 'troupe:queue' }, queue).entity.refOn(kernel, '');
    this.#refs.set(queue, ref);
    return { name, lane: lane.join('/'), ref };
  }
}

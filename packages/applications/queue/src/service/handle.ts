import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import {
  type Description,
  decodeOn,
  EntityServiceHandle,
  kernelOf,
  type SqlTransaction,
} from '@troupe/entity/extension';
import { tellInTransaction } from '@troupe/entity/internal';
import {
  checkRequestOptions,
  type Lifetime,
  mustBeInteger,
  type RequestOptions,
  TIMEOUT_DEFAULT,
} from '@troupe/service-kit';
import { type ConsumeOptions, type Consumer, RunningConsumer } from '../client/consumer.ts';
import type { DeliveredMessage } from '../client/delivery.ts';
import { IntakeClient } from '../client/intake-client.ts';
import { Producer } from '../client/producer.ts';
import { type DeadLetter, deadLetterOf, type StoredMessage, storedMessageOf } from '../client/stored-message.ts';
import { MESSAGE_STATES, type MessageState } from '../data/format.ts';
import type { Enqueued, MessageOptions } from '../data/new-message.ts';
import {
  type DurableTopic,
  defineQueue,
  type Named,
  type QueueDefinition,
  type Subscription,
} from '../definition/definitions.ts';
import { MESSAGE_OPTIONS, mustBeKey, newMessage, storedId } from '../definition/message.ts';
import type { QueueRef, QueueStats } from '../entity/queue-entity.ts';
import type { Schedule, ScheduleInfo } from '../entity/schedules.ts';
import { closed, unknownQueue } from '../errors.ts';
import type { PurgeProgress } from '../lanes/cancellation.ts';
import type { Cursor, Found } from '../lanes/lookup.ts';

/** The options of `enqueue` and `publish`. The timeout includes the wait for a full queue. */
export interface EnqueueOptions extends MessageOptions, RequestOptions {}

/** The options of `enqueue` and `publish` within the application's own SQL transaction. */
export interface TransactionalEnqueueOptions extends MessageOptions {
  /**
   * A `pg` client with an open transaction on the store's database. The message is enqueued if that commits. The messages
   * of overlapping transactions have no order, unless each transaction locks the same row before it enqueues.
   */
  readonly transaction: SqlTransaction;
}

/** The options of `deadLetters`. */
export interface DeadLetterOptions extends RequestOptions {
  /** Lists only greater ids. Pass the last id of a page to get the next one. */
  readonly after?: number | undefined;
  /** The most dead letters, from 1 to 1,000. A page also ends after 512 KiB of payloads. @default 100 */
  readonly limit?: number;
}

/** The options of `messages`. The timeout applies to each page. */
export interface MessagesOptions extends RequestOptions {
  /** Lists only the messages in this state. */
  readonly state?: MessageState | undefined;
}

/** The options of `purge`. The timeout applies to each page. */
export interface PurgeOptions extends RequestOptions {
  /** `waiting` deletes the ready, delayed and blocked messages, and `dead` the dead letters. @default 'waiting' */
  readonly state?: 'waiting' | 'dead';
}

/** The options of `cancel`. */
export interface CancelOptions extends RequestOptions {
  /** Makes the call safe to repeat for ten minutes. A repeat returns the first result, and does not delete a later message. */
  readonly requestId?: string | undefined;
}

/** Identifies a message by its id, or by a deduplication id that is still remembered. */
export type MessageSelector = number | { readonly deduplicationId: string };

interface Located {
  readonly name: string;
  readonly lane: string;
  readonly ref: QueueRef;
  readonly intake: IntakeClient;
}

const SEND_OPTIONS = [...MESSAGE_OPTIONS, 'transaction'];
const SCHEDULE_NAME_MAX = 100;
const PREFIX = 'queue:';

/** A handle to the queues and topics of a system, returned by `start` and `attach`. */
export class Queues extends EntityServiceHandle {
  readonly #lifetime: Lifetime;
  readonly #kernel: BareKernel;
  /** The URL of each definition that the service runs, by the name of its entity. */
  readonly #urls: ReadonlyMap<string, string>;
  readonly #producers = new Map<string, Producer>();
  readonly #intakes = new Map<string, IntakeClient>();
  readonly #consumers = new Set<Consumer>();

  /** @internal */
  constructor(lifetime: Lifetime, definitions: Description['definitions'], known: readonly Named<unknown>[] = []) {
    super(lifetime, 'queue');
    this.#lifetime = lifetime;
    this.#kernel = kernelOf(lifetime.host.owner);
    this.#urls = new Map(definitions.map(({ name, url }) => [name, url]));
    for (const definition of known) this.#locate(definition as Subscription<unknown>);
    lifetime.defer(() => Promise.all([...this.#consumers].map((each) => each.close())));
  }

  /** Enqueues a message when a SQL transaction commits. It has no id yet, and does not wait for the queue's `maxDepth`. */
  enqueue<T>(queue: QueueDefinition<T>, payload: NoInfer<T>, options: TransactionalEnqueueOptions): Promise<void>;
  /**
   * Stores a message, and resolves when it is durable. While the queue is at its `maxDepth`, it waits. The messages of
   * one handle are stored in the order of the calls.
   *
   * @throws (rejects) TROUPE_QUEUE_OVERLOADED, TROUPE_QUEUE_ID_CONFLICT, TROUPE_QUEUE_TOO_LARGE, TROUPE_QUEUE_UNKNOWN or
   * TROUPE_VALUE_REFUSED. After TROUPE_QUEUE_OUTCOME_UNKNOWN, repeat the call with the same `deduplicationId`.
   */
  enqueue<T>(queue: QueueDefinition<T>, payload: NoInfer<T>, options?: EnqueueOptions): Promise<Enqueued>;
  enqueue<T>(queue: QueueDefinition<T>, payload: T, options: EnqueueOptions = {}): Promise<unknown> {
    return this.#send('queue', queue, payload, options);
  }

  /** Publishes a message when a SQL transaction commits. */
  publish<T>(topic: DurableTopic<T>, payload: NoInfer<T>, options: TransactionalEnqueueOptions): Promise<void>;
  /** Like `enqueue`, for a topic. The message is stored for all its subscriptions, or for none. */
  publish<T>(topic: DurableTopic<T>, payload: NoInfer<T>, options?: EnqueueOptions): Promise<Enqueued>;
  publish<T>(topic: DurableTopic<T>, payload: T, options: EnqueueOptions = {}): Promise<unknown> {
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
    handler: (message: DeliveredMessage<T>) => unknown,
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
    return (
      await Promise.all(this.#urls.keys().map((name) => this.#locate(name.slice(PREFIX.length)).intake.stats(limits)))
    ).flat();
  }

  /**
   * Returns the counts of one queue or subscription. Like the calls below, it also takes a name from `list`. On PostgreSQL
   * it also works while no host is running, and then counts all new messages as `ready`.
   */
  async stats(source: Subscription<unknown> | string, options: RequestOptions = {}): Promise<QueueStats> {
    const { name, intake, limits } = this.#prepare('stats', source, options);
    const stats = (await intake.stats(limits)).find((each) => each.name === name);
    if (stats === undefined) throw unknownQueue(name);
    return stats;
  }

  /** @internal Returns the counts of a queue, or of all subscriptions of a topic, without admitting new messages. */
  statsOfLanes(name: string, timeout: number): Promise<QueueStats[]> {
    return this.#locate(name).intake.stats({ timeout }, false);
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
    const { ref, lane, name } = this.#locate(source);
    const entries = await ref.ask.deadLetters({ lane, after, limit }, limits);
    return entries.map((entry) => deadLetterOf(this.#kernel, name, entry));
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

  /**
   * Returns a message, or undefined if it has been completed or deleted. The first `get` or `cancel` on a queue indexes its
   * waiting messages, which takes time in proportion to their number. The timeout applies to each page of that work.
   */
  async get<T = unknown>(
    source: Subscription<T> | string,
    message: MessageSelector,
    options: RequestOptions = {},
  ): Promise<StoredMessage<T> | undefined> {
    const found = (await this.#lookUp('get', source, message, options)) as Found | undefined;
    return found && storedMessageOf(this.#kernel, typeof source === 'string' ? source : source.name, found);
  }

  /**
   * Deletes a message. If its handler is running, its signal aborts within a third of the `lease`, and it is not retried.
   * In a queue, its deduplication id becomes free, unless that contains the `uniqueKey` of the step or the `uniqueId` of the
   * job that has enqueued it.
   *
   * @returns the state that it had, or undefined if it was not stored. After `active`, its handler may still succeed.
   */
  async cancel(
    source: Subscription<unknown> | string,
    message: MessageSelector,
    options: CancelOptions = {},
  ): Promise<MessageState | undefined> {
    return (await this.#lookUp('cancel', source, message, options))?.state;
  }

  /**
   * Lists the stored messages, page by page. Ready messages come in the order of their delivery. A message that changes its
   * state meanwhile can be listed twice, or not at all.
   *
   * @example
   * ```ts
   * for await (const { id, runAt } of queues.messages(Emails, { state: 'delayed' })) console.log(id, runAt);
   * ```
   */
  async *messages<T = unknown>(
    source: Subscription<T> | string,
    options: MessagesOptions = {},
  ): AsyncIterable<StoredMessage<T>> {
    const { ref, lane, name, intake, limits } = this.#prepare('messages', source, options, ['state']);
    const { state } = options;
    if (state !== undefined && !MESSAGE_STATES.includes(state))
      throw optionInvalid('state', `one of ${MESSAGE_STATES.join(', ')}`, state);
    await intake.catchUp(limits);
    let cursor: Cursor | undefined;
    do {
      const page = await ref.ask.messages({ lane, states: state ? [state] : MESSAGE_STATES, cursor }, limits);
      for (const found of page.found) yield storedMessageOf(this.#kernel, name, found);
      cursor = page.cursor;
    } while (cursor !== undefined);
  }

  /**
   * Deletes the waiting messages, or the dead letters. Running handlers and messages that are enqueued meanwhile are not
   * affected. It works page by page, so after an error some messages may be deleted.
   *
   * @returns the number of deleted messages
   */
  async purge(source: Subscription<unknown> | string, options: PurgeOptions = {}): Promise<number> {
    const { ref, lane, intake, limits } = this.#prepare('purge', source, options, ['state']);
    const { state = 'waiting' } = options;
    if (state !== 'waiting' && state !== 'dead') throw optionInvalid('state', "'waiting' or 'dead'", state);
    const states: MessageState[] = state === 'dead' ? [state] : ['ready', 'delayed', 'blocked'];
    await intake.catchUp(limits);
    let progress: PurgeProgress | undefined;
    while (!progress?.isDone) progress = await ref.ask.purge({ lane, states, progress }, limits);
    return progress.count;
  }

  /** Stops deliveries to all consumers until `resume`, also across restarts. Running handlers and producers continue. */
  async pause(source: Subscription<unknown> | string, options: RequestOptions = {}): Promise<void> {
    const { ref, lane, limits } = this.#prepare('pause', source, options);
    await ref.ask.pause({ lane, isPaused: true }, limits);
  }

  /** Ends a pause. */
  async resume(source: Subscription<unknown> | string, options: RequestOptions = {}): Promise<void> {
    const { ref, lane, limits } = this.#prepare('resume', source, options);
    await ref.ask.pause({ lane, isPaused: false }, limits);
  }

  /** Returns the milliseconds for which the messages at the front have been due without a consumer, or 0 if none is due. */
  async oldestAge(source: Subscription<unknown> | string, options: RequestOptions = {}): Promise<number> {
    const { ref, lane, intake, limits } = this.#prepare('oldestAge', source, options);
    await intake.catchUp(limits);
    return await ref.ask.oldestAge(lane, limits);
  }

  /**
   * Stores a schedule, which enqueues a message at each time of a cron expression. It replaces the schedule with its name, so
   * every process can call it at each start. The times that pass while the queue is stopped or full enqueue one message.
   *
   * @param name Up to 100 characters. A queue has at most 1,000 schedules.
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_QUEUE_TOO_LARGE, TROUPE_VALUE_REFUSED
   * @example
   * ```ts
   * await queues.schedule(Reports, 'nightly', { cron: '0 3 * * *', timeZone: 'Europe/Berlin', payload: 'sales' });
   * ```
   */
  async schedule<T>(
    queue: QueueDefinition<T>,
    name: string,
    schedule: Schedule<NoInfer<T>>,
    options: RequestOptions = {},
  ): Promise<void> {
    const { ref, limits } = this.#prepare('schedule', queue, options);
    mustBeKey('the name of a schedule', name ?? null, SCHEDULE_NAME_MAX);
    mustHaveOnly('a schedule', schedule, ['cron', 'timeZone', 'payload', 'priority', 'overlap']);
    const { payload, priority = 0, overlap = 'skip', ...when } = schedule;
    if (overlap !== 'skip' && overlap !== 'allow') throw optionInvalid('overlap', "'skip' or 'allow'", overlap);
    const order = overlap === 'skip' && { orderingKey: `troupe:schedule:${name}` };
    const message = newMessage(this.#kernel, 'queue', queue, payload, { priority, ...order });
    await ref.ask.schedule({ name, when, message: { ...message, context: undefined } }, limits);
  }

  /** Deletes a schedule, but not the messages that it has enqueued. @returns whether it existed */
  async unschedule(
    queue: QueueDefinition<unknown> | string,
    name: string,
    options: RequestOptions = {},
  ): Promise<boolean> {
    const { ref, limits } = this.#prepare('unschedule', queue, options);
    mustBeKey('the name of a schedule', name ?? null, SCHEDULE_NAME_MAX);
    return await ref.ask.unschedule(name, limits);
  }

  /** Lists the schedules of a queue by name. */
  async schedules<T = unknown>(
    queue: QueueDefinition<T> | string,
    options: RequestOptions = {},
  ): Promise<ScheduleInfo<T>[]> {
    const { ref, limits } = this.#prepare('schedules', queue, options);
    const all: ScheduleInfo<T>[] = [];
    for (;;) {
      const page = await ref.ask.schedules(all.at(-1)?.name ?? '', limits);
      if (page.length === 0) return all;
      for (const each of page) all.push({ ...each, payload: decodeOn(this.#kernel, 'queue', each.payload) as T });
    }
  }

  async #lookUp(
    method: 'get' | 'cancel',
    source: Subscription<unknown> | string,
    message: MessageSelector,
    options: CancelOptions,
  ): Promise<Pick<Found, 'state'> | undefined> {
    const cancels = method === 'cancel';
    const { ref, lane, intake, limits } = this.#prepare(method, source, options, cancels ? ['requestId'] : []);
    const { requestId } = options;
    if (requestId !== undefined && typeof requestId !== 'string')
      throw optionInvalid('requestId', 'a string', requestId);
    const byKey = typeof message === 'object' ? storedId(message?.deduplicationId) : undefined;
    if (byKey === undefined) mustBeInteger('id', message as number, 1);
    const lookup = { lane, target: byKey ?? (message as number), cancels };
    await intake.catchUp(limits);
    for (let round = 0; ; round++) {
      const own = requestId === undefined ? limits : { ...limits, requestId: `${lane}/${round}/${requestId}` };
      const found = await ref.ask.lookUp(lookup, own);
      if (found !== 'again') return found;
    }
  }

  #prepare(
    method: string,
    source: Subscription<unknown> | string,
    options: RequestOptions,
    others?: readonly string[],
  ): Located & { limits: RequestOptions } {
    return { limits: this.#limits(`queues.${method}`, options, others), ...this.#locate(source) };
  }

  async #send(
    kind: 'queue' | 'topic',
    target: QueueDefinition<unknown> | DurableTopic<unknown>,
    payload: unknown,
    options: EnqueueOptions & Partial<TransactionalEnqueueOptions>,
  ): Promise<unknown> {
    checkRequestOptions(kind === 'queue' ? 'queues.enqueue' : 'queues.publish', options, SEND_OPTIONS);
    const message = newMessage(this.#kernel, kind, target, payload, options);
    this.#mustRun(target);
    const { name, entity } = target;
    if (options.transaction !== undefined) {
      const tell = { type: entity.name, key: '', kind: 'addCommitted', payload: message };
      return await tellInTransaction(this.#lifetime.host.owner, options.transaction, tell);
    }
    if (!this.#producers.has(name)) {
      const { intake } = this.#locate(target as Subscription<unknown>);
      this.#producers.set(name, new Producer(this.#lifetime, target.queueSettings, intake));
    }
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
  #locate(source: Subscription<unknown> | string): Located {
    if (typeof source !== 'string') this.#mustRun(source);
    const name = typeof source === 'string' ? source : source.name;
    const [queue = '', ...lane] = name.split('/');
    if (!this.#urls.has(PREFIX + queue)) throw unknownQueue(name);
    const kernel = this.#kernel as never;
    const newRef = (): QueueRef => defineQueue({ url: 'troupe:queue' }, queue).entity.refOn(kernel, '');
    const intake = this.#intakes.getOrInsertComputed(queue, () => new IntakeClient(this.#lifetime, queue, newRef()));
    if (typeof source !== 'string') intake.settings = source.queueSettings;
    return { name, lane: lane.join('/'), ref: intake.ref, intake };
  }
}

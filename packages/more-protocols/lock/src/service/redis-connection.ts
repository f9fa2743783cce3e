/** The connections to one Redis server or Redis Cluster. They follow a failover, and tell permanent errors from others. */

import type { Redis } from 'ioredis';
import { afterRunning, isPermanent } from '../index.ts';
import { accessDenied, type ExternalSettings, mismatch } from './external.ts';
import { isCluster, type RedisClient, type RedisTarget } from './redis-clients.ts';

const RECONNECT_MILLISECONDS = 100;
/** The delay after a subscriber's credentials were rejected, while the connection for commands is still accepted. */
const DENIED_MILLISECONDS = 5_000;
const CONNECT_ONCE = { retryStrategy: () => null, lazyConnect: false, autoResubscribe: false };
/** The server is no longer the primary. The same address may lead to the new one. */
const DEMOTED = /\b(READONLY|MASTERDOWN)\b/;
const DENIED = /\b(WRONGPASS|NOAUTH|NOPERM|DENIED)\b|invalid password|ACL failure|user executing the script/;
const MISMATCHES: readonly (readonly [RegExp, string])[] = [
  [/^(MOVED|CROSSSLOT)\b/, "For Redis Cluster, use the backend 'redis-cluster'."],
  [/cluster support disabled/, "Use the backend 'redis'."],
  [/\bWRONGTYPE\b|value is not an integer/, 'Other data uses the same keys. Choose another prefix.'],
  [/unknown command .eval/i, 'Enable the commands EVAL and EVALSHA.'],
  [/DB index|SELECT is not allowed|unknown command .select/i, 'Check the number of the database.'],
  [/\bOOM\b/, "It is out of memory. Free some, or raise 'maxmemory'."],
  [/^MISCONF\b/, 'It cannot write to its disk.'],
  [/certificate/i, "Check the TLS settings in 'clientOptions'."],
];

export class RedisConnection {
  readonly name: string;
  readonly client: RedisClient;
  /** The start of all keys. In a cluster it has a hash tag, because every script uses the one token counter. */
  readonly prefix: string;
  /** Set if the connection could not select its database. ioredis would then use database 0. */
  selectError: Error | undefined;
  /** Set once another connection is known to lead to the same server. Every command then fails with it. */
  conflict: Error | undefined;
  readonly #settings: ExternalSettings;
  #subscriber: Redis | undefined;
  /** Explains a failed command better than the "stream is not writable" error that the command gets. */
  #connectionError: Error | undefined;
  #reopening: Promise<void> | undefined;
  /** Whether the server has owed an answer since the watchdog's last check. */
  #isOverdue = false;
  #isClosed = false;

  constructor(target: RedisTarget, settings: ExternalSettings) {
    this.name = target.name;
    this.#settings = settings;
    // After a permanent error, only a call makes another attempt.
    const client = target.open(() => (isPermanent(this.#connectionError) ? null : RECONNECT_MILLISECONDS));
    this.client = client as RedisClient;
    const { prefix } = settings;
    const hasTag = /^[^{]*\{[^}]+\}/.test(`${client.options.keyPrefix ?? ''}${prefix}`);
    this.prefix = isCluster(client) && !hasTag ? `${prefix}{${prefix}}` : prefix;
    const onError = (error: Error): void => {
      if (!isPermanent(this.#connectionError)) this.#connectionError = this.#classify(error);
      if ((error as { command?: { name: string } }).command?.name !== 'select' || isCluster(client)) return;
      this.selectError = this.#connectionError;
      this.#drop([client], new Error(error.message));
    };
    client.on('connect', () => (this.selectError = undefined));
    client.on('error', onError);
    client.on('node error', onError);
    client.on('ready', () => this.onAnswer());
    this.#watch();
  }

  /** Whether the client has stopped reconnecting. */
  get isEnded(): boolean {
    return this.client.status === 'end' || this.#reopening !== undefined;
  }

  /** Makes one connection attempt for all current calls. */
  reopen(): Promise<void> {
    if (this.#isClosed) return Promise.reject(new Error('the connection is closed'));
    if (this.#reopening === undefined) {
      this.#connectionError = undefined;
      this.#reopening = this.client.connect().finally(() => {
        this.#reopening = undefined;
      });
    }
    return this.#reopening;
  }

  /** Calls `receive` with each message on a channel, and `onSubscribed` after each attempt that the server answered. */
  subscribe(channel: string, receive: (message: string) => void, onSubscribed: (isDenied: boolean) => void): void {
    const { client } = this;
    const { scheduler } = this.#settings;
    // The subscriber of a cluster client would reconnect without any delay, so every client gets a plain connection.
    const open = (): void => {
      if (this.#subscriber !== undefined || this.#isClosed || client.status !== 'ready') return;
      const nodes = isCluster(client) ? client.nodes() : [client];
      if (nodes.length === 0) return;
      const subscriber = (nodes[scheduler.choose('subscriber', nodes.length)] as Redis).duplicate(CONNECT_ONCE);
      this.#subscriber = subscriber;
      let delay = RECONNECT_MILLISECONDS;
      subscriber.on('error', (error) => {
        if (isPermanent(this.#classify(error))) delay = DENIED_MILLISECONDS;
      });
      subscriber.on('end', () => {
        this.#subscriber = undefined;
        scheduler.after(delay, open);
      });
      subscriber.on('message', (_channel: string, message: string) => receive(message));
      subscriber.on('ready', () =>
        subscriber.subscribe(channel).then(
          () => onSubscribed(false),
          (error: Error) => /NOPERM|unknown command/.test(error.message) && onSubscribed(true),
        ),
      );
    };
    client.on('ready', open);
  }

  onAnswer(): void {
    this.#isOverdue = false;
    this.#connectionError = this.selectError;
  }

  /** Reconnects if that can help, and returns the error to report. */
  onFailure(error: Error): Error {
    const isReply = error.name === 'ReplyError';
    const failure = isReply ? this.#classify(error) : (this.#connectionError ?? error);
    if (this.#isClosed || this.client.status !== 'ready' || isPermanent(failure)) return failure;
    if (isCluster(this.client)) this.client.refreshSlotsCache();
    else if (DEMOTED.test(error.message)) this.#drop([this.client], error);
    return failure;
  }

  close(): void {
    this.#isClosed = true;
    this.client.disconnect();
    this.#subscriber?.disconnect();
  }

  #classify(error: Error): Error {
    const cause = (error as { lastNodeError?: Error }).lastNodeError ?? error;
    const server = `Redis at ${this.name}`;
    if (DENIED.test(cause.message)) return accessDenied(server, cause, this.#settings.prefix);
    const remedy = MISMATCHES.find(([pattern]) => pattern.test(cause.message))?.[1];
    return remedy === undefined ? cause : mismatch(server, cause, remedy);
  }

  /** Reconnects if the server stops answering. The `socketTimeout` of ioredis would cost a timer per command. */
  #watch(): void {
    const { client } = this;
    const nodes = isCluster(client) ? client.nodes() : [client];
    const waiting = nodes.filter(({ status, commandQueue }) => status === 'connect' || commandQueue.length > 0);
    if (waiting.length > 0 && this.#isOverdue) this.#drop(waiting, new Error('Redis has stopped answering'));
    this.#isOverdue = waiting.length > 0 && !this.#isOverdue;
    afterRunning(this.#settings.scheduler, this.#settings.requestTimeout / 3, () => this.#watch());
  }

  /** The subscriber is dropped too, because it is connected to the same server. */
  #drop(nodes: readonly Redis[], reason: Error): void {
    for (const node of [...nodes, this.#subscriber]) node?.stream?.destroy(reason);
  }
}

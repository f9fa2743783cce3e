/** Locks on one Redis server, with a fair queue, or on a majority of independent servers. */

import type { Redis } from 'ioredis';
import {
  type Cancel,
  type Claim,
  type Done,
  type LockCommand,
  type LockResult,
  type LockServer,
  quorumBackend,
  serverBackend,
} from '../index.ts';
import { clientMissing, type ExternalBackend, type ExternalSettings, escapeKey } from './external.ts';
import { ACQUIRE, INFO, RELEASE, RENEW } from './redis-scripts.ts';

const RECONNECT_MILLISECONDS = 100;
/** The longest time that a quorum waits for a server that hangs. */
const SERVER_TIMEOUT_MAX = 500;

const SCRIPTS = {
  lockAcquire: { lua: ACQUIRE, numberOfKeys: 4 },
  lockRenew: { lua: RENEW, numberOfKeys: 2 },
  lockRelease: { lua: RELEASE, numberOfKeys: 3 },
  lockInfo: { lua: INFO, numberOfKeys: 1 },
};

type Client = Redis & Record<keyof typeof SCRIPTS, (...args: (string | number)[]) => Promise<unknown>>;

/** @throws (rejects) TROUPE_LOCK_CLIENT_MISSING */
export async function openRedis(settings: ExternalSettings): Promise<ExternalBackend> {
  let ioredis: { readonly Redis: typeof Redis };
  try {
    ioredis = await import('ioredis');
  } catch (error) {
    throw clientMissing('ioredis', error);
  }
  const { addresses, clientOptions, requestTimeout, scheduler } = settings;
  const options = {
    retryStrategy: () => RECONNECT_MILLISECONDS,
    disconnectTimeout: 0,
    ...clientOptions,
    // The lock client does all retries. A command that ioredis kept for later could recreate an abandoned claim.
    enableOfflineQueue: false,
    autoResendUnfulfilledCommands: false,
    maxRetriesPerRequest: 0,
    lazyConnect: false,
    scripts: SCRIPTS,
  };
  const servers = addresses.map((url) => new RedisServer(new ioredis.Redis(url, options) as Client, settings));
  const close = (): void => {
    for (const server of servers) server.close();
  };
  const [first] = servers as [RedisServer];
  if (servers.length === 1) return { ...serverBackend(first.subscribe()), close };
  const serverTimeout = Math.min(SERVER_TIMEOUT_MAX, requestTimeout / 2);
  return { ...quorumBackend({ servers, scheduler, serverTimeout }), servers: servers.map(serverBackend), close };
}

class RedisServer implements LockServer {
  readonly #client: Client;
  readonly #settings: ExternalSettings;
  readonly #wakers = new Map<string, () => void>();
  #subscriber: Redis | undefined;
  /** Explains a failed command better than the "stream is not writable" error that the command gets. */
  #connectionError: unknown;
  /** Whether the server has owed an answer since the watchdog's last check. */
  #isOverdue = false;

  constructor(client: Client, settings: ExternalSettings) {
    this.#client = client;
    this.#settings = settings;
    client.on('error', (error) => {
      this.#connectionError = error;
    });
    client.on('ready', () => {
      this.#connectionError = undefined;
      this.#isOverdue = false;
    });
    this.#watchConnection();
  }

  /** Opens a second connection, on which the release script notifies this handle's waiting claims. */
  subscribe(): this {
    const subscriber = this.#client.duplicate({ autoResubscribe: false });
    this.#subscriber = subscriber;
    // Waiting claims also poll, so they survive errors. They may have missed a notification while disconnected.
    const wakeAll = (): void => {
      for (const wake of this.#wakers.values()) wake();
    };
    subscriber.on('error', () => {});
    subscriber.on('ready', () =>
      subscriber.subscribe(`troupe:lock:${this.#settings.handleId}`).then(wakeAll, () => {}),
    );
    subscriber.on('message', (_channel: string, id: string) => this.#wakers.get(id)?.());
    return this;
  }

  execute(command: LockCommand, done: Done<LockResult>): void {
    this.#send(command).then(
      (reply) => {
        this.#isOverdue = false;
        done(resultOf(command, reply));
      },
      (error: unknown) => done({ kind: 'failed', error: this.#connectionError ?? error }),
    );
  }

  watch({ id }: Claim, wake: () => void): Cancel {
    this.#wakers.set(id, wake);
    return () => void this.#wakers.delete(id);
  }

  close(): void {
    this.#client.disconnect();
    this.#subscriber?.disconnect();
  }

  /** Reconnects if the server stops answering. The `socketTimeout` of ioredis would cost a timer per command. */
  #watchConnection(): void {
    const { status, commandQueue, stream } = this.#client;
    const isWaiting = status === 'connect' || commandQueue.length > 0;
    if (isWaiting && this.#isOverdue) stream.destroy(new Error('Redis has stopped answering'));
    this.#isOverdue = isWaiting && !this.#isOverdue;
    this.#settings.scheduler.after(this.#settings.requestTimeout / 3, () => this.#watchConnection());
  }

  #send(command: LockCommand): Promise<unknown> {
    const client = this.#client;
    const { prefix } = this.#settings;
    const key = escapeKey(command.key);
    const [holder, queue, expiries] = [`${prefix}holder:${key}`, `${prefix}queue:${key}`, `${prefix}expiries:${key}`];
    const counter = `${prefix}token`;
    switch (command.kind) {
      case 'acquire': {
        const { id, ttl, details, waits } = command;
        // Only `info` reads this time.
        const description = `${Date.now()} ${details}`;
        return client.lockAcquire(holder, queue, expiries, counter, id, ttl, description, waits ? 1 : 0);
      }
      case 'renew':
        return client.lockRenew(holder, counter, command.id, command.ttl, command.token);
      case 'release':
        return client.lockRelease(holder, queue, expiries, command.id);
      case 'info':
        return client.lockInfo(holder);
    }
  }
}

function resultOf(command: LockCommand, reply: unknown): LockResult {
  const number = Number(reply);
  if (number === 0) return { kind: 'absent' };
  switch (command.kind) {
    case 'acquire':
      return number > 0 ? { kind: 'granted', token: number, ttl: command.ttl } : { kind: 'busy', retryAfter: -number };
    case 'renew':
      return { kind: 'granted', token: command.token, ttl: command.ttl };
    case 'release':
      return { kind: 'released' };
    case 'info': {
      const [token, description, remaining] = reply as [string, string, unknown];
      const details = description.slice(description.indexOf(' ') + 1);
      const age = Date.now() - Number.parseInt(description, 10);
      return { kind: 'holder', token: Number(token), details, age, remaining: Number(remaining) };
    }
  }
}

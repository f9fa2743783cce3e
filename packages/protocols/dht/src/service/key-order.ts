/**
 * Makes a session's operations on one key take effect in the order of the calls. Replicas stamp each write when it
 * arrives, and a retry can take any path, so an operation is sent only when the earlier ones that it conflicts with have
 * completed. Reads of a key share it. Operations on different keys never wait for each other.
 *
 * An operation waits only for earlier ones, so there is no deadlock.
 */
import { isTroupeError } from '@troupe/protocol';
import type { DhtClient } from '../core/client/client.ts';
import { hasOptions } from '../core/client/routes.ts';
import { isStrongKey, type Operation, type Result } from '../core/data/operations.ts';
import { errorOf, type Failure, failure } from '../core/errors.ts';
import type { Call } from '../core/messages/call.ts';

/** One operation, and the call that it belongs to. */
export interface Request {
  readonly operation: Operation;
  readonly done: (result: Result) => void;
  readonly isAbandoned: () => boolean;
  /** Absent if the caller has no timeout and no signal. */
  readonly call: { readonly isSettled: boolean; mayHaveEffect: boolean } | undefined;
}

export interface KeyOrderHost {
  readonly client: DhtClient;
  /** How long an operation may wait behind others that fail. @units milliseconds */
  readonly timeout: number;
  now(): number;
}

/** A write in flight. */
interface Sent {
  request: Request;
  /** The earlier writes that it overwrites. They are not sent, and share its result. */
  replaced: Request[] | undefined;
  queued: Call | undefined;
}

/** A request, or other work that needs the key. That work calls `leave` if it has started. */
type Waiter = { readonly isRead: boolean; readonly since: number; next?: Waiter | undefined } & (
  | { readonly request: Request }
  | { readonly request?: undefined; start(): void; fail?(error: Error): void }
);

interface Queue {
  first: Waiter | undefined;
  last: Waiter;
  /** The number of consecutive operations that have not reached their replicas. */
  failures: number;
}

/** A listing that has not read its first page. It shares every key under its prefix that is in use. */
interface Listing {
  readonly prefix: string;
  readonly keys: Set<string>;
}

const EXCLUSIVE = -1;
/** A single failure can come from one crash, which later operations avoid. */
const FAILURES_MAX = 2;
const UNREACHED = new Set(['TROUPE_DHT_UNAVAILABLE', 'TROUPE_DHT_PARTITIONED', 'TROUPE_DHT_OUTCOME_UNKNOWN']);

export class KeyOrder {
  readonly #host: KeyOrderHost;
  /** For each key in use, the number of reads in flight, the write in flight, or `EXCLUSIVE`. */
  readonly #users = new Map<string, number | Sent>();
  readonly #queues = new Map<string, Queue>();
  readonly #listings = new Set<Listing>();

  constructor(host: KeyOrderHost) {
    this.#host = host;
  }

  /** Whether a read of the key has no earlier write to wait for. */
  isReadable(key: string): boolean {
    const users = this.#users.get(key);
    return users === undefined || (typeof users === 'number' && users > 0 && !this.#queues.has(key));
  }

  /** Sends an operation and returns true, unless it has to wait. */
  trySend(request: Request): boolean {
    const { key, kind } = request.operation;
    if (!this.#tryEnter(key, kind === 'get')) return false;
    this.#send(request);
    return true;
  }

  /** Queues a valid operation that `trySend` has declined. */
  wait(request: Request): void {
    const { key, kind } = request.operation;
    if (!this.#tryReplace(request)) this.#enqueue(key, { isRead: kind === 'get', request, since: this.#host.now() });
  }

  /** Runs `work` while no other operation uses the key. */
  async exclusively<T>(key: string, work: () => Promise<T>): Promise<T> {
    if (this.#tryEnter(key, false)) this.#users.set(key, EXCLUSIVE);
    else
      await new Promise<void>((start, fail) =>
        this.#enqueue(key, { isRead: false, since: this.#host.now(), start, fail }),
      );
    let hasFailed = false;
    try {
      return await work();
    } catch (error) {
      hasFailed = isTroupeError(error) && UNREACHED.has(error.code);
      throw error;
    } finally {
      this.#leave(key, hasFailed);
    }
  }

  /** Runs `work` after the earlier writes under a prefix, and before the later ones. */
  async listing<T>(prefix: string, work: () => Promise<T>): Promise<T> {
    const keys = new Set(this.#users.keys().filter((key) => key.startsWith(prefix)));
    const waits = [...keys]
      .filter((key) => !this.#tryEnter(key, true))
      .map((key) => new Promise<void>((start) => this.#enqueue(key, { isRead: true, since: Infinity, start })));
    const listing: Listing = { prefix, keys };
    this.#listings.add(listing);
    try {
      await Promise.all(waits);
      return await work();
    } finally {
      this.#listings.delete(listing);
      for (const key of keys) this.#leave(key);
    }
  }

  /** Counts a read. For a write, the caller must store the key's user. */
  #tryEnter(key: string, isRead: boolean): boolean {
    if (this.#listings.size > 0) this.#shareWithListings(key);
    const users = this.#users.get(key);
    if (users !== undefined && !(isRead && this.isReadable(key))) return false;
    if (isRead) this.#users.set(key, ((users as number | undefined) ?? 0) + 1);
    return true;
  }

  #shareWithListings(key: string): void {
    for (const { prefix, keys } of this.#listings) {
      if (keys.has(key) || !key.startsWith(prefix)) continue;
      keys.add(key);
      this.#users.set(key, ((this.#users.get(key) as number | undefined) ?? 0) + 1);
    }
  }

  #enqueue(key: string, waiter: Waiter): void {
    const queue = this.#queues.get(key);
    if (queue === undefined) this.#queues.set(key, { first: waiter, last: waiter, failures: 0 });
    else queue.last = queue.last.next = waiter;
  }

  /** Sends an operation whose key has been entered. */
  #send(request: Request, replaced?: Request[]): void {
    const { operation, isAbandoned } = request;
    const sent: Sent = { request, replaced, queued: undefined };
    if (operation.kind !== 'get') {
      this.#users.set(operation.key, sent);
      markSent(request);
      replaced?.forEach(markSent);
    }
    const finish = (result: Result): void => {
      if (sent.replaced !== undefined) for (const { done } of sent.replaced) done(result);
      sent.request.done(result);
      this.#leave(operation.key, result.kind === 'failed' && UNREACHED.has(result.code));
    };
    sent.queued = this.#host.client.submit(operation, finish, replaced ? abandonedByAll(sent) : isAbandoned);
  }

  /** Lets a write take the position of the previous one, if that has not left the client. This saves a round trip. */
  #tryReplace(request: Request): boolean {
    const sent = this.#users.get(request.operation.key);
    if (typeof sent !== 'object' || this.#queues.has(request.operation.key)) return false;
    if (!this.#overwrites(sent.request) || !this.#overwrites(request)) return false;
    if (!this.#host.client.replace(sent.queued, request.operation, abandonedByAll(sent))) return false;
    (sent.replaced ??= []).push(sent.request);
    sent.request = request;
    markSent(request);
    return true;
  }

  #leave(key: string, hasFailed = false): void {
    const users = this.#users.get(key);
    if (typeof users === 'number' && users > 1) return void this.#users.set(key, users - 1);
    this.#users.delete(key);
    const queue = this.#queues.size === 0 ? undefined : this.#queues.get(key);
    if (queue === undefined) return;
    queue.failures = hasFailed ? queue.failures + 1 : 0;
    const group = this.#takeGroup(key, queue);
    if (queue.first === undefined) this.#queues.delete(key);
    const last = group.at(-1);
    if (last === undefined) return;
    this.#users.set(key, last.isRead ? group.length : EXCLUSIVE);
    if (!last.isRead && last.request !== undefined) {
      const replaced = group.slice(0, -1).flatMap(({ request }) => request ?? []);
      return this.#send(last.request, replaced);
    }
    for (const waiter of group)
      if (waiter.request === undefined) waiter.start();
      else this.#send(waiter.request);
  }

  /** Removes the next waiters that can run together: reads, or writes of which only the last needs to be sent. */
  #takeGroup(key: string, queue: Queue): Waiter[] {
    const group: Waiter[] = [];
    // Each operation on an unreachable key takes a whole timeout, and the queue would grow for as long as that lasts.
    const overdue = queue.failures >= FAILURES_MAX ? this.#host.now() - this.#host.timeout : -Infinity;
    for (let waiter = queue.first; waiter !== undefined; waiter = queue.first = waiter.next) {
      const [first] = group;
      if (waiter.request !== undefined && (waiter.request.call?.isSettled === true || waiter.since <= overdue))
        waiter.request.done(notSent(key));
      else if (waiter.request === undefined && waiter.since <= overdue) waiter.fail?.(errorOf(notSent(key)));
      else if (
        first === undefined ||
        (first.isRead ? waiter.isRead : this.#overwrites(first.request) && this.#overwrites(waiter.request))
      )
        group.push(waiter);
      else break;
    }
    return group;
  }

  /** Whether a request replaces the key's value whatever it was, with the store's default guarantees. */
  #overwrites(request: Request | undefined): boolean {
    if (request === undefined) return false;
    const { operation } = request;
    const { layout } = this.#host.client.ring;
    if ((operation.kind !== 'put' && operation.kind !== 'delete') || hasOptions(operation)) return false;
    return layout.conflicts === 'last-writer' || isStrongKey(layout, operation.key);
  }
}

function markSent({ call }: Request): void {
  if (call !== undefined) call.mayHaveEffect = true;
}

const abandonedByAll = (sent: Sent) => (): boolean =>
  sent.request.isAbandoned() && (sent.replaced ?? []).every(({ isAbandoned }) => isAbandoned());

function notSent(key: string): Failure {
  const message = `The call for ${JSON.stringify(key)} was not sent, because earlier calls for that key did not reach its replicas. Retry later.`;
  return failure('TROUPE_DHT_UNAVAILABLE', message);
}

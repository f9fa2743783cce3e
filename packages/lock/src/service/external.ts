/** The parts that the Redis, ZooKeeper and etcd backends share. */

import type { TroupeError } from '@troupe/protocol';
import { type Done, type LockBackend, type LockScheduler, lockError, type Ticket } from '../index.ts';

/** A backend on a server outside this process. */
export interface ExternalBackend extends LockBackend {
  /** The server at each address, if they are independent of each other. */
  readonly servers?: readonly LockBackend[];
  close(): Promise<void> | void;
}

/** The validated settings that every external backend gets. */
export interface ExternalSettings {
  /** Unique among all handles. Each claim's id is this id, a hyphen and a number. */
  readonly handleId: string;
  readonly addresses: readonly string[];
  readonly prefix: string;
  readonly scheduler: LockScheduler;
  readonly requestTimeout: number;
  readonly clientOptions: Readonly<Record<string, unknown>>;
}

/**
 * Returns a name for a key that is safe in a Redis key, a ZooKeeper path and an etcd prefix. It escapes UTF-16 code
 * units, so keys that UTF-8 cannot represent stay distinct too.
 */
export function escapeKey(key: string): string {
  return key.replace(/[^\w:-]/g, (unit) => `%${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

type ResultOf<Method extends keyof Ticket> = Parameters<Ticket[Method]>[0] extends Done<infer Result> ? Result : never;

/** A `Ticket` with async methods. A rejection counts as a failed request. */
export type AsyncTicket = { [Method in keyof Ticket]: () => Promise<ResultOf<Method>> };

/** Runs the requests of a ticket one at a time, so that a release cannot overtake the request that creates the claim. */
export function inOrder(ticket: AsyncTicket): Ticket {
  let last = Promise.resolve();
  const enqueue = <Result>(request: () => Promise<Result>, done: Done<Result>): void => {
    last = report(last.then(request), done);
  };
  return {
    acquire: (done) => enqueue(() => ticket.acquire(), done),
    renew: (done) => enqueue(() => ticket.renew(), done),
    release: (done) => enqueue(() => ticket.release(), done),
  };
}

/** Passes the outcome of a request to a callback. */
export function report<Result>(request: Promise<Result>, done: Done<Result>): Promise<void> {
  return request.then(done, (error: unknown) => done({ kind: 'failed', error }));
}

export function clientMissing(name: string, cause: unknown): TroupeError {
  const message = `This lock backend needs the package '${name}', which could not be loaded. Run: npm install ${name}`;
  return lockError('TROUPE_LOCK_CLIENT_MISSING', message, { package: name }, cause);
}

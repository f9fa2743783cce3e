/** The parts that the PostgreSQL, Redis, ZooKeeper and etcd backends share. */

import { optionInvalid } from '@troupe/actors';
import type { TroupeError } from '@troupe/protocol';
import { type Done, type LockBackend, type LockScheduler, lockError, type Ticket, type TokenFloor } from '../index.ts';

/** A backend on a server outside this process. */
export interface ExternalBackend extends LockBackend {
  /** The entries of `status`, by address: each independent server, or one for a whole cluster. */
  readonly servers: ReadonlyMap<string, LockBackend>;
  /**
   * Warns about unsafe settings of the servers, and records the position of their tokens. It is called after the first
   * answer, and may never settle.
   */
  inspect(): Promise<unknown>;
  close(): Promise<void> | void;
}

/** The validated settings that every external backend gets. */
export interface ExternalSettings {
  /** Unique among all handles. Each claim's id is this id, a hyphen and a number. */
  readonly handleId: string;
  /** Either `addresses` or `clients` is empty. */
  readonly addresses: readonly string[];
  /** The caller's clients. A backend copies their settings, and does not use their connections. */
  readonly clients: readonly object[];
  readonly prefix: string;
  readonly scheduler: LockScheduler;
  readonly requestTimeout: number;
  readonly ttl: number;
  readonly tokens: TokenFloor;
  readonly warn: (message: string) => void;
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

/** Returns the only client, if the caller passed one. @throws TROUPE_OPTION_INVALID */
export function soleClient<Client>({ clients }: ExternalSettings, name: string, field: string): Client | undefined {
  const [client] = clients;
  if (client === undefined || (clients.length === 1 && field in client)) return client as Client | undefined;
  throw optionInvalid('client', `one client of ${name}`, clients.length === 1 ? client : clients);
}

/** A URL can have a password before the host, or in its query. */
export const withoutCredentials = (address: string): string =>
  address.replace(/^(\w+:\/\/)?.*@/, '$1').replace(/\?.*/, '');

/** Reports credentials or permissions that `server` has rejected. */
export function accessDenied(server: string, cause: Error, prefix: string): TroupeError {
  const message = `${server} denied access (${cause.message}). Check the credentials, and their permissions for '${prefix}'.`;
  return lockError('TROUPE_LOCK_ACCESS_DENIED', message, {}, cause);
}

/** Reports a permanent error of `server` that is not about access. */
export function mismatch(server: string, cause: Error, remedy: string): TroupeError {
  return lockError(
    'TROUPE_LOCK_BACKEND_MISMATCH',
    `${server} cannot hold locks (${cause.message}). ${remedy}`,
    {},
    cause,
  );
}

/**
 * The name, under the prefix, of the number that is added to the revisions of etcd and the transaction ids of ZooKeeper
 * to make tokens. It exists only after those have gone back. No escaped key has this name.
 */
export const OFFSET_NAME = '%offset';

export const encodeOffset = (offset: number): Buffer => Buffer.from(JSON.stringify({ version: 1, offset }));

/** @throws TROUPE_LOCK_BACKEND_MISMATCH */
export function decodeOffset(server: string, data: Buffer | undefined): number {
  if (data === undefined) return 0;
  try {
    const { version, offset } = JSON.parse(data.toString());
    if (version === 1 && Number.isSafeInteger(offset)) return offset;
  } catch {}
  const cause = new Error(`'${OFFSET_NAME}' under the prefix has an unknown format`);
  throw mismatch(server, cause, 'Use the version of Troupe that wrote it, or another prefix.');
}

export function clientMissing(name: string, cause: unknown): TroupeError {
  const message = `This lock backend needs the package '${name}', which could not be loaded. Run: npm install ${name}`;
  return lockError('TROUPE_LOCK_CLIENT_MISSING', message, { package: name }, cause);
}

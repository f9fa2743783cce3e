/** The connection to an etcd cluster. It stays with one member until a call fails, and logs in again when it must. */

import { isUtf8 } from 'node:buffer';
import { optionInvalid } from '@troupe/actors';
import type { Etcd3, IOptions } from 'etcd3';
import { isPermanent } from '../index.ts';
import { accessDenied, clientMissing, type ExternalSettings, mismatch, soleClient } from './external.ts';

/** The private part of a client that adds the token to each call. */
interface Authenticator {
  getMetadata(): Promise<{ set(key: string, value: string): void }>;
  invalidateMetadata(): void;
}

interface ClientInternals {
  /** Empty unless the client is the result of `namespace`. */
  readonly prefix?: Buffer;
  readonly pool: { readonly options: IOptions; authenticator: Authenticator };
}

/** Replaces the client's retries and its circuit breaker, which would reject calls for longer than many leases last. */
const CALL_ONCE = { execute: (call: () => unknown) => Promise.resolve().then(call) };
const STALE_TOKEN = /invalid auth token|revision (in header|of auth store) is old/;
const NO_TOKEN = /user name is empty/;
const DENIED = /authentication failed|permission denied|user name is empty/;
const MISMATCHES: readonly (readonly [RegExp, string])[] = [
  [/database space exceeded/, 'Compact and defragment it, then disarm the alarm.'],
  [/UNIMPLEMENTED/, "Check that 'servers' lists the client addresses of etcd 3."],
];

/** Returns the settings with the prefix inside the namespace of the user's client. @throws TROUPE_OPTION_INVALID */
export function inNamespace(settings: ExternalSettings): ExternalSettings {
  const namespace = soleClient<ClientInternals>(settings, 'etcd3', 'pool')?.prefix ?? Buffer.alloc(0);
  if (!isUtf8(namespace)) throw optionInvalid("the namespace of 'client'", 'UTF-8 text', namespace);
  return { ...settings, prefix: `${namespace}${settings.prefix}` };
}

/** @throws (rejects) TROUPE_LOCK_CLIENT_MISSING, TROUPE_OPTION_INVALID */
export async function connectEtcd(settings: ExternalSettings): Promise<EtcdConnection> {
  const copied = soleClient<ClientInternals>(settings, 'etcd3', 'pool')?.pool.options;
  let etcd3: typeof import('etcd3');
  try {
    etcd3 = await import('etcd3');
  } catch (error) {
    throw clientMissing('etcd3', error);
  }
  const { auth, ...given } = { ...copied, ...settings.clientOptions } as IOptions;
  const backoff = { 'grpc.initial_reconnect_backoff_ms': 100, 'grpc.max_reconnect_backoff_ms': 500 };
  const options = {
    ...given,
    grpcOptions: { ...backoff, ...given.grpcOptions },
    faultHandling: settings.clientOptions['faultHandling'] ?? { global: CALL_ONCE, host: () => CALL_ONCE },
  } as IOptions;
  const hosts = copied === undefined ? settings.addresses : [copied.hosts].flat();
  // The constructor rejects a mix of secure and insecure hosts, and opens no connection.
  new etcd3.Etcd3({ ...options, hosts: [...hosts] }).close();
  return new EtcdConnection(hosts, (host) => new etcd3.Etcd3({ ...options, hosts: host }), auth, settings);
}

export class EtcdConnection {
  readonly hosts: readonly string[];
  /** A client for each host. */
  readonly members: readonly Etcd3[];
  /** Set once the hosts are known to belong to several clusters. Every call then fails with it. */
  conflict: Error | undefined;
  /** For each host, a client that sends no token. */
  readonly #anonymous: readonly Etcd3[];
  readonly #auth: IOptions['auth'];
  readonly #settings: ExternalSettings;
  #current: number;
  /** Empty if the cluster needs none. */
  #token: string | undefined;
  #login: Promise<string> | undefined;

  constructor(
    hosts: readonly string[],
    open: (host: string) => Etcd3,
    auth: IOptions['auth'],
    settings: ExternalSettings,
  ) {
    this.hosts = hosts;
    this.members = hosts.map(open);
    this.#anonymous = auth === undefined ? [] : hosts.map(open);
    this.#auth = auth;
    this.#settings = settings;
    this.#current = settings.scheduler.choose('etcd member', hosts.length);
    if (auth !== undefined) for (const client of this.members) this.#authenticate(client);
  }

  /** Runs requests on the current member. If they fail, the next call uses another member or a new token. */
  async call<T>(requests: (client: Etcd3) => Promise<T>): Promise<T> {
    if (this.conflict !== undefined) throw this.conflict;
    const member = this.#current;
    const token = this.#token;
    try {
      return await requests(this.members[member] as Etcd3);
    } catch (error) {
      if (isPermanent(error)) throw error;
      const { message } = error as Error;
      const isStale = STALE_TOKEN.test(message) || (this.#auth !== undefined && NO_TOKEN.test(message));
      const isDenied = !isStale && DENIED.test(message);
      if (!isStale && !isDenied) this.#leave(member);
      else if (token === this.#token) this.#token = undefined;
      if (isDenied) throw accessDenied('etcd', error as Error, this.#settings.prefix);
      const remedy = MISMATCHES.find(([pattern]) => pattern.test(message))?.[1];
      throw remedy === undefined ? error : mismatch('etcd', error as Error, remedy);
    }
  }

  close(): void {
    for (const client of [...this.members, ...this.#anonymous]) client.close();
  }

  #leave(member: number): void {
    if (member === this.#current) this.#current = (member + 1) % this.members.length;
  }

  /** Replaces the client's own login, which has no deadline, ignores the gRPC options and leaks a channel. */
  #authenticate(client: Etcd3): void {
    const { pool } = client as unknown as ClientInternals;
    const original = pool.authenticator;
    pool.authenticator = {
      getMetadata: async () => {
        if (this.#token === undefined) this.#login ??= this.#logIn().finally(() => (this.#login = undefined));
        const token = this.#token ?? (await this.#login);
        const metadata = await original.getMetadata();
        if (token) metadata.set('token', token);
        return metadata;
      },
      invalidateMetadata: () => {
        this.#token = undefined;
      },
    };
  }

  async #logIn(): Promise<string> {
    const { username: name, password } = this.#auth as NonNullable<IOptions['auth']>;
    const deadline = Date.now() + this.#settings.requestTimeout / 3;
    try {
      const client = this.#anonymous[this.#current] as Etcd3;
      this.#token = (await client.auth.authenticate({ name, password }, { deadline })).token;
    } catch (error) {
      if (!String(error).includes('authentication is not enabled')) throw error;
      this.#token = '';
    }
    return this.#token;
  }
}

/**
 * Locks on etcd. A claim is a key with its own lease. The key with the lowest creation revision holds the lock, and that
 * revision is the fencing token. Every other claim watches only its predecessor.
 */

import type { Etcd3, IKeyValue, IOptions, IRangeRequest, IWatchResponse } from 'etcd3';
import type { Absent, Busy, Claim, Granted, Holder, Released } from '../index.ts';
import {
  type AsyncTicket,
  clientMissing,
  type ExternalBackend,
  type ExternalSettings,
  escapeKey,
  inOrder,
  report,
} from './external.ts';

/** The value of a claim's key. The time comes from the owner's wall clock, and only `info` reads it. */
interface Value {
  readonly details: string;
  readonly acquiredAt: number;
}

const ABSENT: Absent = { kind: 'absent' };
/** Replaces the client's retries and its circuit breaker, which would reject calls for longer than many leases last. */
const CALL_ONCE = { execute: (call: () => unknown) => Promise.resolve().then(call) };

/** @throws (rejects) TROUPE_LOCK_CLIENT_MISSING */
export async function openEtcd(settings: ExternalSettings): Promise<ExternalBackend> {
  let etcd3: typeof import('etcd3');
  try {
    etcd3 = await import('etcd3');
  } catch (error) {
    throw clientMissing('etcd3', error);
  }
  const { addresses, prefix, requestTimeout, clientOptions } = settings;
  const client = new etcd3.Etcd3({
    grpcOptions: { 'grpc.initial_reconnect_backoff_ms': 100, 'grpc.max_reconnect_backoff_ms': 500 },
    faultHandling: { global: CALL_ONCE, host: () => CALL_ONCE } as unknown as IOptions['faultHandling'] & object,
    ...clientOptions,
    hosts: [...addresses],
  });
  const directoryOf = (key: string): string => `${prefix}${escapeKey(key)}/`;
  // A call to a member that hangs must end early enough for another member to be tried.
  const timeoutOf = (ttl: number): number => Math.min(requestTimeout, ttl) / 3;
  return {
    open: (claim, wake) => inOrder(new EtcdTicket(client, directoryOf(claim.key), claim, timeoutOf(claim.ttl), wake)),
    info: (key, done) => void report(describeHolder(client, directoryOf(key), timeoutOf(requestTimeout)), done),
    close: () => client.close(),
  };
}

class EtcdTicket implements AsyncTicket {
  readonly #client: Etcd3;
  readonly #directory: string;
  readonly #claim: Claim;
  readonly #timeout: number;
  readonly #wake: () => void;
  #lease: string | undefined;
  #token = 0;
  #hasWaited = false;
  #cancelWatch: (() => void) | undefined;

  constructor(client: Etcd3, directory: string, claim: Claim, timeout: number, wake: () => void) {
    this.#client = client;
    this.#directory = directory;
    this.#claim = claim;
    this.#timeout = timeout;
    this.#wake = wake;
  }

  /** Named after the lease, so that the key of an expired lease is never mistaken for the current one. */
  get #key(): Buffer {
    return Buffer.from(`${this.#directory}${this.#lease}`);
  }

  async acquire(): Promise<Granted | Busy> {
    const { kv, leaseClient } = this.#client;
    const { ttl, details, waits } = this.#claim;
    this.#cancelWatch?.();
    if (this.#lease === undefined || !(await this.#keepAlive(this.#lease)))
      this.#lease = (await leaseClient.leaseGrant({ TTL: Math.ceil(ttl / 1_000) }, this.#callOptions())).ID;
    const key = this.#key;
    const lease = this.#lease;
    const put = () => ({ key, lease, value: Buffer.from(JSON.stringify({ details, acquiredAt: Date.now() })) });
    const list = { request_range: { ...queueOf(this.#directory), keys_only: true } };
    const { header, responses } = await kv.txn(
      {
        compare: [{ key, target: 'Create', result: 'Equal', create_revision: 0 }],
        success: [{ request_put: put() }, list],
        failure: [list],
      },
      this.#callOptions(),
    );
    const queue = responses.at(-1)?.response_range.kvs ?? [];
    const index = queue.findIndex((entry) => entry.key.equals(key));
    if (index === 0) {
      if (this.#hasWaited) await kv.put(put(), this.#callOptions());
      this.#token = Number(queue[0]?.create_revision);
      return { kind: 'granted', token: this.#token, ttl };
    }
    this.#hasWaited = true;
    if (waits) await this.#watch((queue[index - 1] as IKeyValue).key, Number(header.revision) + 1);
    else await this.release();
    return { kind: 'busy', retryAfter: Number.POSITIVE_INFINITY };
  }

  async renew(): Promise<Granted | Absent> {
    if (this.#lease === undefined || !(await this.#keepAlive(this.#lease))) return ABSENT;
    // A deposed leader may still answer a keep-alive, but not a linearizable read.
    const { kvs } = await this.#client.kv.range({ key: this.#key, keys_only: true }, this.#callOptions());
    return Number(kvs[0]?.create_revision) === this.#token
      ? { kind: 'granted', token: this.#token, ttl: this.#claim.ttl }
      : ABSENT;
  }

  async release(): Promise<Released | Absent> {
    this.#cancelWatch?.();
    if (this.#lease === undefined) return ABSENT;
    try {
      await this.#client.leaseClient.leaseRevoke({ ID: this.#lease }, this.#callOptions());
      return { kind: 'released' };
    } catch (error) {
      if (String(error).includes('requested lease not found')) return ABSENT;
      throw error;
    }
  }

  /** Restarts the lease. Returns false if it has expired. */
  async #keepAlive(lease: string): Promise<boolean> {
    const stream = await this.#client.leaseClient.leaseKeepAlive(this.#callOptions());
    return await new Promise<boolean>((resolve, reject) => {
      stream.on('error', reject);
      stream.on('end', () => reject(new Error('etcd closed the keep-alive stream')));
      stream.on('data', ({ TTL }) => {
        resolve(Number(TTL) > 0);
        stream.end();
      });
      stream.write({ ID: lease });
    });
  }

  async #watch(key: Buffer, revision: number): Promise<void> {
    const stream = await this.#client.watchClient.watch();
    this.#cancelWatch = () => stream.cancel();
    // A waiting claim also polls, and each poll opens a new watch.
    stream.on('error', () => {});
    stream.on('data', ({ events }: IWatchResponse) => {
      if (events.length > 0) this.#wake();
    });
    stream.write({ create_request: { key, start_revision: revision, filters: ['Noput'] } });
  }

  #callOptions(): { deadline: number } {
    return { deadline: Date.now() + this.#timeout };
  }
}

/** Lists the keys of a lock, oldest first. `0` is the character after `/`. */
function queueOf(directory: string): IRangeRequest {
  const [key, end] = [Buffer.from(directory), Buffer.from(`${directory.slice(0, -1)}0`)];
  return { key, range_end: end, sort_target: 'Create', sort_order: 'Ascend' };
}

async function describeHolder(client: Etcd3, directory: string, timeout: number): Promise<Holder | Absent> {
  const options = { deadline: Date.now() + timeout };
  const [first] = (await client.kv.range({ ...queueOf(directory), limit: 1 }, options)).kvs;
  if (first === undefined) return ABSENT;
  const { TTL } = await client.leaseClient.leaseTimeToLive({ ID: first.lease }, options);
  const { details, acquiredAt } = JSON.parse(first.value.toString()) as Value;
  // etcd rounds the remaining time down to seconds.
  const remaining = (Number(TTL) + 1) * 1_000;
  return { kind: 'holder', token: Number(first.create_revision), details, age: Date.now() - acquiredAt, remaining };
}

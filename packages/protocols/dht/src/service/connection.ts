/**
 * One client session, shared by all handles of a system or of one actor incarnation. It supplies the I/O of the core's
 * `DhtClient`, which batches, routes and retries.
 */
import type { RefOf } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import { attach } from '@troupe/raft/service';
import { type Cancel, type ClientHost, type ClientOwner, cachedClient, clientHost } from '@troupe/service-kit';
import { hadNoEffect } from '@troupe/service-kit/internal';
import type { ControlResult } from '../core/control/control-machine.ts';
import { checkOperation } from '../core/data/operations.ts';
import { activeIds } from '../core/ring/ring.ts';
import { DhtClient, errorOf, type Failure, type Operation, type Result } from '../index.ts';
import {
  type ControlHandle,
  controlName,
  DhtControl,
  type DhtDirectory,
  directoryKey,
  directoryName,
  ringTopic,
  type StoreDescription,
} from './actors.ts';
import { BatchSender } from './batch-sender.ts';
import { CrdtWriters } from './crdt-writers.ts';
import { dhtError, handleClosed, notRunning } from './errors.ts';
import { KeyOrder, type Request } from './key-order.ts';
import { MemberRefs } from './member-refs.ts';
import { SharedReads } from './shared-reads/shared-reads.ts';

/** The result of an operation that did not fail. */
export type Success = Exclude<Result, Failure>;

/** The time for a reply to arrive after the coordinator's own timeout, in milliseconds. */
const REPLY_MARGIN = 500;

/** Returns the owner's connection to a store, and opens it on first use. @throws (rejects) TROUPE_DHT_NOT_RUNNING */
export function connectionTo(owner: ClientOwner, store: string): Promise<DhtConnection> {
  const host = clientHost(owner);
  return cachedClient(host, `dht\0${store}`, (forget) => host.detached(() => open(host, store, forget)));
}

async function open(host: ClientHost, store: string, forget: () => void): Promise<DhtConnection> {
  const description = await describe(host, store);
  const members = new MemberRefs(host, store);
  await members.findRemote();
  const ids = activeIds(description.ring);
  const refs = await Promise.all(ids.map((id) => members.find(id)));
  const local = ids.find((_, at) => refs[at]?.node === host.node);
  return new DhtConnection(host, description, members, local, forget);
}

/** Asks this process's directory of the store, or else those of the other processes. */
async function describe(host: ClientHost, store: string): Promise<StoreDescription & { readonly serial: number }> {
  type Directory = RefOf<typeof DhtDirectory>;
  const local = await host.whereis<Directory>(directoryName(store));
  const directories =
    local !== undefined ? [local] : host.process === undefined ? [] : await host.find(directoryKey(store));
  const ask = async (directory: unknown) => (await (directory as Directory).ask.describe()) ?? Promise.reject();
  return await Promise.any(directories.map(ask)).catch(() => Promise.reject(notRunning(store)));
}

/** One owner's connection to a store. All handles of that owner share it. */
export class DhtConnection {
  readonly host: ClientHost;
  readonly store: string;
  readonly description: StoreDescription;
  readonly client: DhtClient;
  readonly members: MemberRefs;
  readonly sender: BatchSender;
  readonly order: KeyOrder;
  /** Identifies this session in updates of strong keys. */
  readonly writer: string;
  /** Identifies this session in updates of other keys. */
  readonly writers: CrdtWriters = new CrdtWriters(() => this.#newWriter());
  readonly #sharedReads: SharedReads;
  readonly #serial: number;
  readonly #askOptions: { readonly timeout: number };
  readonly #cleanups = new Set<() => void>();
  readonly #drained = Promise.withResolvers<void>();
  readonly #isClosed = (): boolean => this.#closed;
  #raft: Promise<ControlHandle> | undefined;
  #closed = false;
  #inFlight = 0;

  constructor(
    host: ClientHost,
    description: StoreDescription & { readonly serial: number },
    members: MemberRefs,
    preferred: NodeId | undefined,
    forget: () => void,
  ) {
    const { ring, partitionStrategy, waitTimeout, timeout, serial, quorums } = description;
    this.host = host;
    this.store = ring.layout.store;
    this.description = description;
    this.members = members;
    this.#serial = serial;
    this.#askOptions = { timeout: timeout + REPLY_MARGIN };
    this.writer = this.#newWriter();
    const sender = new BatchSender(host, members, this.#askOptions.timeout);
    this.sender = sender;
    this.client = new DhtClient(
      ring,
      {
        now: () => host.now(),
        // A retry must also run if the host ends first, so that its caller gets an answer.
        after: (ticks, action) => (ticks === 0 ? host.soon(action) : void host.sleep(ticks).then(action, action)),
        send: (member, request, done) => sender.send(member, request, done),
        direct: quorums && { settings: quorums, send: (member, request, done) => sender.send(member, request, done) },
        strong: (operation, done) => void host.detached(() => this.#strong(operation).then(done)),
      },
      { preferred, partitionStrategy, waitTicks: waitTimeout },
    );
    this.order = new KeyOrder({
      client: this.client,
      timeout: partitionStrategy === 'wait' ? waitTimeout : timeout,
      now: () => host.now(),
    });
    this.#sharedReads = new SharedReads(this);
    void this.#drained.promise.then(() => members.close());
    this.onClose(forget);
    this.onClose(
      host.subscribe(ringTopic(this.store), (next) => (next === null ? void this.close() : this.client.adopt(next))),
    );
    this.onClose(host.onEnd(() => void this.close()));
  }

  /** @throws TROUPE_DHT_NOT_RUNNING */
  mustBeOpen(): void {
    if (this.#closed) throw this.host.isEnded ? handleClosed(this.store) : notRunning(this.store);
  }

  /** Runs one operation, after this session's earlier ones on its key. @throws (rejects) as `runNow` does */
  run(operation: Operation, isAbandoned: () => boolean = this.#isClosed, call?: Request['call']): Promise<Success> {
    const { kind, key, level } = operation;
    if (typeof key !== 'string' || (kind === 'get' && level === 'weak')) return this.runNow(operation, isAbandoned);
    return new Promise((resolve, reject) => {
      const done = this.#begin(resolve, reject);
      if (kind === 'get' && this.order.isReadable(key) && this.#sharedReads.serve(operation, done)) return;
      const request: Request = { operation, done, isAbandoned, call };
      if (this.order.trySend(request)) return;
      const problem = checkOperation(this.client.ring.layout, operation);
      if (problem === undefined) this.order.wait(request);
      else done(problem);
    });
  }

  /** Runs one operation without waiting for others. @throws (rejects) the operation's failure; TROUPE_DHT_NOT_RUNNING */
  runNow(operation: Operation, isAbandoned: () => boolean): Promise<Success> {
    return new Promise((resolve, reject) => {
      const done = this.#begin(resolve, reject);
      if (!this.#sharedReads.serve(operation, done)) this.client.submit(operation, done, isAbandoned);
    });
  }

  /** Returns the first strong keys under a prefix that follow `after`, sorted. @throws (rejects) TROUPE_DHT_UNAVAILABLE */
  async strongKeys(prefix: string, after: string | null, limit: number): Promise<readonly string[]> {
    this.mustBeOpen();
    const read = async (): Promise<ControlResult> =>
      await (await (this.#raft ??= this.#attach())).read({ kind: 'keys', prefix, after, limit }, this.#askOptions);
    const result = await this.host.detached(read).catch((error) => Promise.reject(errorOf(raftFailure(error, false))));
    if (result.kind === 'keys') return result.keys;
    const message = `Cannot list the strong keys of '${this.store}': the leader of its Raft group runs an earlier release. Retry when every process is upgraded.`;
    throw dhtError('TROUPE_DHT_UNAVAILABLE', message);
  }

  /** Counts an operation as in flight until the returned function is called. @throws TROUPE_DHT_NOT_RUNNING */
  #begin(resolve: (result: Success) => void, reject: (error: Error) => void): (result: Result) => void {
    this.mustBeOpen();
    this.#inFlight++;
    return (result) => {
      if (result.kind !== 'failed') resolve(result);
      else reject(errorOf(result));
      if (--this.#inFlight === 0 && this.#closed) this.#drained.resolve();
    };
  }

  onClose(cleanup: () => void): Cancel {
    if (this.#closed) cleanup();
    else this.#cleanups.add(cleanup);
    return () => void this.#cleanups.delete(cleanup);
  }

  /** Rejects new operations and resolves when those in flight have settled. */
  close(): Promise<void> {
    this.#closed = true;
    for (const cleanup of this.#cleanups) cleanup();
    this.#cleanups.clear();
    if (this.#inFlight === 0) this.#drained.resolve();
    return this.#drained.promise;
  }

  async #strong(operation: Operation): Promise<Result> {
    let isProposed = false;
    try {
      const raft = await (this.#raft ??= this.#attach());
      if (operation.kind === 'get') return (await raft.read(operation, this.#askOptions)) as Result;
      isProposed = true;
      return (await raft.propose(operation, this.#askOptions)) as Result;
    } catch (error) {
      return raftFailure(error, isProposed);
    }
  }

  #attach(): Promise<ControlHandle> {
    const attaching = attach(this.host.owner, { machine: DhtControl, name: controlName(this.store) });
    attaching.then(
      (raft) => this.#drained.promise.then(() => raft.close()).catch(() => {}),
      () => (this.#raft = undefined),
    );
    return attaching;
  }

  #newWriter(): string {
    const draw = (): string => this.host.choose('dht writer', 2 ** 30).toString(36);
    return `${this.#serial}-${draw()}-${draw()}`;
  }
}

/** Translates an error of the Raft client. */
export function raftFailure(error: unknown, isWrite: boolean): Failure {
  const detail = error instanceof Error ? error.message : String(error);
  if (isTroupeError(error, 'TROUPE_SERVICE_MEMORY_FULL') && hadNoEffect(error))
    return { kind: 'failed', code: 'TROUPE_SERVICE_MEMORY_FULL', message: detail };
  if (isWrite && !hadNoEffect(error)) {
    const message = `The store's Raft group did not confirm the change, which may still take effect. ${detail}`;
    return { kind: 'failed', code: 'TROUPE_DHT_OUTCOME_UNKNOWN', message };
  }
  const message = `The store's Raft group is unavailable, and the operation had no effect. ${detail}`;
  return { kind: 'failed', code: 'TROUPE_DHT_UNAVAILABLE', message };
}

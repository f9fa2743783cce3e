/** Finds member actors, by name or in other processes, and asks them. */
import { type AskOptions, memberName } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import {
  type Cancel,
  type ClientHost,
  findMembers,
  isUndelivered,
  unwrapRejection,
  watchMembers,
} from '@troupe/service-kit';
import { type DhtReply, type DhtRequest, errorOf } from '../index.ts';
import { groupName, type MemberRef } from './actors.ts';
import { dhtError } from './errors.ts';
import { reportsUsage, UsageReports } from './usage-reports.ts';

/** How long `ask` waits for space in a full buffer, in milliseconds. */
const FULL_TIMEOUT = 1_000;

export class MemberRefs {
  readonly #host: ClientHost;
  readonly #store: string;
  readonly #refs = new Map<NodeId, MemberRef>();
  /** The members that are running in other processes. */
  #remote: ReadonlyMap<NodeId, MemberRef> = new Map();
  readonly #stopWatching: Cancel | undefined;
  readonly #usage: UsageReports | undefined;

  constructor(host: ClientHost, store: string) {
    this.#host = host;
    this.#store = store;
    if (reportsUsage(host)) this.#usage = host.kernel.use(UsageReports);
    if (host.process !== undefined)
      this.#stopWatching = watchMembers<MemberRef>(host, groupName(store), (found) => this.#learn(found));
  }

  /** Asks the other processes for their members, which the watch reports only after a moment. */
  async findRemote(): Promise<void> {
    if (this.#host.process === undefined) return;
    const found = await findMembers<MemberRef>(this.#host, groupName(this.#store));
    // The watch may have reported a newer member meanwhile, and would not report it again.
    this.#learn(new Map([...found, ...this.#remote]));
  }

  close(): void {
    this.#stopWatching?.();
  }

  async find(id: NodeId): Promise<MemberRef | undefined> {
    const ref = await this.#host.whereis<MemberRef>(memberName(this.#store, id));
    if (ref !== undefined) this.#refs.set(id, ref);
    return ref;
  }

  /** The caller must be detached from any actor, so that the ask inherits no deadline. */
  send(id: NodeId, request: DhtRequest, options: AskOptions): Promise<DhtReply> {
    this.#usage?.report(this.#store, this.#host.now());
    // An ask to a node that is down fails with the same error as an ask that was in flight when the node crashed.
    const ask = (ref: MemberRef | undefined): Promise<DhtReply> =>
      ref !== undefined && this.#host.isNodeUp(ref) ? ref.ask.request(request, options) : this.#notRunning(id);
    const known = this.#refs.get(id) ?? this.#remote.get(id);
    return known === undefined ? this.find(id).then(ask, () => this.#notRunning(id)) : ask(known);
  }

  /** Records a failed `send`. @returns whether the member certainly did not receive the request */
  failed(id: NodeId, error: unknown): boolean {
    // Another actor may be started under the same id.
    if (isTroupeError(error, 'TROUPE_DEAD_REF')) this.#refs.delete(id);
    return isUndelivered(error) || isTroupeError(error, 'TROUPE_DHT_UNAVAILABLE');
  }

  /** Sends a request that is safe to repeat, and turns a failure reply into a rejection. */
  async ask<Reply extends DhtReply>(id: NodeId, request: DhtRequest, options: AskOptions): Promise<Reply> {
    const send = (): Promise<DhtReply> =>
      retryWhileFull(this.#host, FULL_TIMEOUT, () => this.send(id, request, options));
    const reply = await send()
      .catch((error: unknown) => (this.failed(id, error) ? send() : Promise.reject(error)))
      .catch((error: unknown) => Promise.reject(unwrapRejection(error)));
    if (reply.kind === 'failed') throw errorOf(reply);
    return reply as Reply;
  }

  #learn(found: ReadonlyMap<NodeId, MemberRef>): void {
    this.#remote = new Map([...found].filter(([, ref]) => this.#host.isRemote(ref)));
  }

  #notRunning(id: NodeId): Promise<never> {
    return Promise.reject(
      dhtError('TROUPE_DHT_UNAVAILABLE', `Member '${id}' of store '${this.#store}' is not running.`),
    );
  }
}

/** Repeats an ask for up to `timeout` milliseconds while it is rejected because the buffer to its node is full. */
export async function retryWhileFull<T>(host: ClientHost, timeout: number, ask: () => Promise<T>): Promise<T> {
  for (let deadline: number | undefined; ; await host.sleep(1)) {
    try {
      return await host.detached(ask);
    } catch (error) {
      deadline ??= host.now() + timeout;
      if (!isTroupeError(error, 'TROUPE_MAILBOX_FULL') || host.now() >= deadline) throw error;
    }
  }
}

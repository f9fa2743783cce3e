/** One incarnation of a participant actor: its core, its log and the hooks that are running. */
import { type Context, type CoreStorage, memberName, type Ref } from '@troupe/actors';
import { deferReply, type FailedWrite, GroupCommit, monitorStore } from '@troupe/actors/host';
import { type NodeId, type RequestId, ticks } from '@troupe/protocol';
import {
  type Cancel,
  type ClientHost,
  clientHost,
  PAGE_BYTES,
  type StoreLocation,
  watchMembers,
} from '@troupe/service-kit';
import {
  type ParticipantReply,
  type ParticipantRequest,
  type TransactionParticipant,
  transactionParticipant,
} from '../index.ts';
import type { ParticipantPage } from './backup.ts';
import { HookRunner, type ParticipantHooks, type ParticipantSettings } from './hook-runner.ts';
import { HostDriver } from './host-driver.ts';
import { logStorage } from './participant-storage.ts';

/** @internal The spawn argument of a participant. */
export interface ParticipantStart {
  readonly group: string;
  readonly options: { readonly self: NodeId; readonly location: StoreLocation | null };
}

/** @internal */
export interface ParticipantProtocol {
  request(request: ParticipantRequest): ParticipantReply;
  message(envelope: { readonly from: NodeId; readonly message: TransactionParticipant['Message'] }): void;
}

export type ParticipantRef = Ref<ParticipantProtocol>;

/** The participants of a service are found like the members of a group. */
export const groupOf = (service: string): string => `${service}.participants`;

export const PARTICIPANT_NAME = /^[\w-]{1,64}$/;

/** Keeps `known` up to date. A participant that is down stays known. */
export function watchParticipants(host: ClientHost, group: string, known: Map<NodeId, ParticipantRef>): Cancel {
  return watchMembers<ParticipantRef>(host, { protocol: 'commit', group }, (found) => {
    for (const [name, ref] of found) known.set(name, ref);
  });
}

/** Adds those of `names` to `known` that are waiting for a restart in this process. The receptionist does not list them. */
export async function findRestarting(
  host: ClientHost,
  group: string,
  names: Iterable<string>,
  known: Map<NodeId, ParticipantRef>,
): Promise<void> {
  for (const name of names as Iterable<NodeId>) {
    if (known.has(name) || !PARTICIPANT_NAME.test(name)) continue;
    const ref = await host.whereis<ParticipantRef>(memberName(group, name));
    if (ref !== undefined && !known.has(name)) known.set(name, ref);
  }
}

const RETRY_TICKS = ticks(50);
/** The approximate size of a transaction without its payload. */
const ENTRY_BYTES = 128;

export class ParticipantRuntime {
  readonly #ctx: Context;
  readonly #host: ClientHost;
  readonly #driver: HostDriver<TransactionParticipant>;
  readonly #replies = new Map<RequestId, ReturnType<typeof deferReply>>();
  #nextRequest = 1;
  #failedWrite: FailedWrite | undefined;

  static async open(
    ctx: Context,
    start: ParticipantStart,
    hooks: ParticipantHooks<never>,
    settings: ParticipantSettings,
  ): Promise<ParticipantRuntime> {
    const { location } = start.options;
    const storage = location === null ? undefined : logStorage(clientHost(ctx).disk, location);
    clientHost(ctx).onEnd(() => void Promise.resolve(storage?.close?.()).catch(() => {}));
    const runner = new HookRunner(ctx, start.group, start.options.self, hooks, settings);
    return new ParticipantRuntime(ctx, start, runner, storage, await storage?.load());
  }

  private constructor(
    ctx: Context,
    start: ParticipantStart,
    runner: HookRunner,
    storage: CoreStorage<TransactionParticipant> | undefined,
    durable: TransactionParticipant['Durable'] | undefined,
  ) {
    const host = clientHost(ctx);
    host.sharesHandles = true;
    this.#ctx = ctx;
    this.#host = host;
    const peers = new Map<NodeId, ParticipantRef>();
    watchParticipants(host, start.group, peers);
    const writes = new GroupCommit<TransactionParticipant['Record']>(
      (work) => host.soon(work),
      (records) => storage?.append(records),
      (from, to, failure) => this.#written(from, to, failure),
    );
    const { self: from } = start.options;
    if (storage !== undefined) monitorStore(ctx, `${start.group}/${from}`, () => ({ failedWrite: this.#failedWrite }));
    this.#driver = new HostDriver(
      host,
      transactionParticipant,
      { self: from, retryTicks: RETRY_TICKS },
      {
        // Termination repeats its messages, so a failed send counts as a lost message.
        send: (to, message) =>
          void peers
            .get(to)
            ?.ask.message({ from, message })
            .catch(() => {}),
        persist: (_sequence, record) => writes.add(record),
        reply: (id, reply) => {
          this.#replies.get(id)?.reply(reply);
          this.#replies.delete(id);
        },
        indicate: ({ id }) => runner.cancel(id),
        request: (call) => {
          const memo = [...(call.memo ?? [])];
          void host
            .detached(() => runner.call({ ...call, memo }))
            .then((failure) => this.#driver.step((driver, now) => driver.replied(now, call.id, { failure, memo })));
        },
      },
      durable,
    );
    host.onEnd(() => {
      writes.close();
      for (const reply of this.#replies.values()) reply?.reply({ kind: 'superseded' });
    });
    host.detached(() => this.#driver.step((driver, now) => driver.start(now, durable !== undefined)));
  }

  /** Handles the current message. Its reply follows when the core has one. */
  request(request: ParticipantRequest | { readonly kind: 'copy'; readonly after: number }): void {
    if (request.kind === 'copy') return void deferReply(this.#ctx)?.reply(this.#pageAfter(request.after));
    const id = this.#nextRequest++;
    this.#replies.set(id, deferReply(this.#ctx));
    this.#driver.step((driver, now) => driver.request(now, id, request));
  }

  message(from: NodeId, message: TransactionParticipant['Message']): void {
    this.#host.detached(() => this.#driver.step((driver, now) => driver.message(now, from, message)));
  }

  #pageAfter(after: number): ParticipantPage {
    const { transactions, horizon } = this.#driver.state;
    const later = [...transactions.values()].flatMap(({ entry }) => (entry.id > after ? [entry] : []));
    let bytes = 0;
    const fits = ({ payload }: (typeof later)[number]): boolean => {
      const isWithin = bytes < PAGE_BYTES;
      bytes += ENTRY_BYTES + (payload instanceof Uint8Array ? payload.length : 0);
      return isWithin;
    };
    return { entries: later.sort((a, b) => a.id - b.id).filter(fits), horizon };
  }

  #written(from: number, to: number, failure: unknown): void {
    const wasFailing = this.#failedWrite !== undefined;
    this.#failedWrite = failure === undefined ? undefined : { error: failure, at: this.#host.now() };
    if (failure === undefined) return this.#driver.step((driver, now) => driver.persisted(now, to - 1));
    if (!wasFailing && !this.#host.isEnded)
      this.#host.log.error({ err: failure }, 'cannot write the log of a participant');
    for (let sequence = from; sequence < to; sequence++)
      this.#driver.step((driver, now) => driver.persistFailed(now, sequence, String(failure)));
  }
}

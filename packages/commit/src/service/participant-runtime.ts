/** One incarnation of a participant actor: its core, its log and the hooks that are running. */
import type { Context, CoreStorage, Ref } from '@troupe/actors';
import { deferReply, GroupCommit } from '@troupe/actors/host';
import { type NodeId, type RequestId, ticks } from '@troupe/protocol';
import { type Cancel, type ClientHost, clientHost, type StoreLocation, watchMembers } from '@troupe/service-kit';
import { plainFromBytes } from '@troupe/state-machine';
import {
  type ParticipantReply,
  type ParticipantRequest,
  type TransactionId,
  type TransactionParticipant,
  transactionParticipant,
} from '../index.ts';
import { HostDriver } from './host-driver.ts';
import { logStorage } from './participant-storage.ts';

/** The second argument of a participant's hooks. */
export interface TransactionContext {
  /** Identifies the transaction among all that use this decision log. Use it to make hooks idempotent. */
  readonly id: TransactionId;
  /** Aborts when the participant stops. In `prepare`, it also aborts when the transaction does. */
  readonly signal: AbortSignal;
  /** The participant's actor, for finding other actors and attaching to services. */
  readonly ctx: Context;
}

/** The functions with which a resource takes part in transactions. Hooks of different transactions run concurrently. */
export interface ParticipantHooks<Payload> {
  /** Durably reserves everything that `commit` needs. Throw or return false to vote no. Called at most once. */
  prepare(payload: Payload, transaction: TransactionContext): unknown;
  /** Makes the changes take effect. It must be idempotent, and is retried until it succeeds. */
  commit(payload: Payload, transaction: TransactionContext): unknown;
  /** Undoes `prepare`, which may have done all, some or none of its work. It must be idempotent, and is retried too. */
  abort(payload: Payload, transaction: TransactionContext): unknown;
}

/** The spawn argument of a participant. */
export interface ParticipantStart {
  readonly group: string;
  readonly options: { readonly self: NodeId; readonly location: StoreLocation | null };
}

export interface ParticipantProtocol {
  request(request: ParticipantRequest): ParticipantReply;
  message(envelope: { readonly from: NodeId; readonly message: TransactionParticipant['Message'] }): void;
}

export type ParticipantRef = Ref<ParticipantProtocol>;

/** The participants of a service are found like the members of a group. */
export const groupOf = (service: string): string => `${service}.participants`;

/** Keeps `known` up to date. A participant that is down stays known. */
export function watchParticipants(host: ClientHost, group: string, known: Map<NodeId, ParticipantRef>): Cancel {
  return watchMembers<ParticipantRef>(host, { protocol: 'commit', group }, (found) => {
    for (const [name, ref] of found) known.set(name, ref);
  });
}

const RETRY_TICKS = ticks(50);
const REASON_LENGTH_MAX = 1_000;

/** The hooks running on one node of one system. A restarted actor waits for those of its previous incarnation. */
class RunningHooks {
  readonly calls = new Map<string, Promise<unknown>>();
}

export class ParticipantRuntime {
  readonly #ctx: Context;
  readonly #host: ClientHost;
  readonly #start: ParticipantStart;
  readonly #hooks: ParticipantHooks<never>;
  readonly #driver: HostDriver<TransactionParticipant>;
  readonly #replies = new Map<RequestId, ReturnType<typeof deferReply>>();
  readonly #calls = new Map<TransactionId, AbortController>();
  #nextRequest = 1;

  static async open(
    ctx: Context,
    start: ParticipantStart,
    hooks: ParticipantHooks<never>,
  ): Promise<ParticipantRuntime> {
    const { location } = start.options;
    const storage = location === null ? undefined : logStorage(clientHost(ctx).disk, location);
    clientHost(ctx).onEnd(() => void Promise.resolve(storage?.close?.()).catch(() => {}));
    return new ParticipantRuntime(ctx, start, hooks, storage, await storage?.load());
  }

  private constructor(
    ctx: Context,
    start: ParticipantStart,
    hooks: ParticipantHooks<never>,
    storage: CoreStorage<TransactionParticipant> | undefined,
    durable: TransactionParticipant['Durable'] | undefined,
  ) {
    const host = clientHost(ctx);
    host.sharesHandles = true;
    this.#ctx = ctx;
    this.#host = host;
    this.#start = start;
    this.#hooks = hooks;
    const peers = new Map<NodeId, ParticipantRef>();
    watchParticipants(host, start.group, peers);
    const writes = new GroupCommit<TransactionParticipant['Record']>(
      (work) => host.soon(work),
      (records) => storage?.append(records),
      (from, to, failure) => this.#written(from, to, failure),
    );
    const { self: from } = start.options;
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
        indicate: ({ id }) => this.#calls.get(id)?.abort(new Error(`Transaction ${id} was aborted.`)),
        request: (call) => host.detached(() => void this.#call(call)),
      },
      durable,
    );
    host.onEnd(() => {
      writes.close();
      for (const call of this.#calls.values()) call.abort(new Error(`The participant '${from}' has stopped.`));
      for (const reply of this.#replies.values()) reply?.reply({ kind: 'superseded' });
    });
    host.detached(() => this.#driver.step((driver, now) => driver.start(now, durable !== undefined)));
  }

  /** Handles the current message. Its reply follows when the core has one. */
  request(request: ParticipantRequest): void {
    const id = this.#nextRequest++;
    this.#replies.set(id, deferReply(this.#ctx));
    this.#driver.step((driver, now) => driver.request(now, id, request));
  }

  message(from: NodeId, message: TransactionParticipant['Message']): void {
    this.#host.detached(() => this.#driver.step((driver, now) => driver.message(now, from, message)));
  }

  #written(from: number, to: number, failure: unknown): void {
    if (failure === undefined) return this.#driver.step((driver, now) => driver.persisted(now, to - 1));
    if (!this.#host.isEnded) this.#host.log.error({ err: failure }, 'cannot write the log of a participant');
    for (let sequence = from; sequence < to; sequence++)
      this.#driver.step((driver, now) => driver.persistFailed(now, sequence, String(failure)));
  }

  async #call({ hook, id, payload }: TransactionParticipant['LowerRequest']): Promise<void> {
    const key = `${this.#start.group}/${this.#start.options.self}/${id}`;
    const running = this.#ctx.cell.kernel.use(RunningHooks).calls;
    const controller = new AbortController();
    const context = { id, signal: controller.signal, ctx: this.#ctx };
    const attempt = async (previous: Promise<unknown> | undefined): Promise<string | null> => {
      await previous;
      try {
        controller.signal.throwIfAborted();
        const result = await this.#hooks[hook](plainFromBytes(payload as Uint8Array) as never, context);
        return hook === 'prepare' && result === false ? 'prepare returned false' : null;
      } catch (error) {
        if (hook !== 'prepare' && !this.#host.isEnded)
          this.#host.log.error({ err: error, id, hook }, 'a transaction hook failed and will be retried');
        return (error instanceof Error ? error.message : String(error)).slice(0, REASON_LENGTH_MAX);
      }
    };
    const call = attempt(running.get(key));
    running.set(key, call);
    this.#calls.set(id, controller);
    const failure = await call;
    if (running.get(key) === call) running.delete(key);
    this.#calls.delete(id);
    this.#driver.step((driver, now) => driver.replied(now, id, { failure }));
  }
}

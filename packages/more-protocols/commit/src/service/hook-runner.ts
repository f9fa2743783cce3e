/** Calls the hooks of one incarnation of a participant, one at a time for each transaction, and times them out. */
import type { Context } from '@troupe/actors';
import { type Findings, Monitor } from '@troupe/actors/host';
import { type ClientHost, clientHost } from '@troupe/service-kit';
import { plainFromBytes } from '@troupe/state-machine';
import { decoded } from '@troupe/state-machine/internal';
import type { TransactionId, TransactionParticipant } from '../index.ts';
import { commitError } from './errors.ts';

/** The second argument of a participant's hooks. */
export interface TransactionContext {
  /** The number of the transaction in its decision log, as `run` and `outcome` use it. Every log starts at 1. */
  readonly id: TransactionId;
  /**
   * Identifies the transaction among those of all logs and programs. Use it to make hooks idempotent. It has at most 50
   * letters, digits and hyphens, and is the same in all hooks of all participants, also after a restart.
   */
  readonly globalId: string;
  /** The name of this participant. Add it to `globalId` if two participants share a resource. */
  readonly participant: string;
  /** Aborts when the hook times out or the participant stops. In `prepare`, it also aborts when the transaction does. */
  readonly signal: AbortSignal;
  /** The participant's actor, for finding other actors and attaching to services. */
  readonly ctx: Context;
  /** @internal Values that `prepare` adds are logged with its vote, and passed to the other hooks. */
  readonly memo?: string[];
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

/** The options of `defineParticipant`. */
export interface ParticipantSettings {
  /**
   * How long one call of a hook may take. It may be `Infinity`. A `prepare` that times out votes no. The other hooks are
   * retried, with twice the time after each timeout. A call that ignores its signal can then overlap the next call.
   *
   * Without this option, calls never overlap. The signal aborts after 30 seconds, but the next call waits for this one.
   * For `prepare`, that time counts from the abort of its transaction.
   *
   * @units milliseconds
   */
  readonly timeout?: number;
}

type HookCall = TransactionParticipant['LowerRequest'] & { readonly memo: string[] };
/** Why a hook failed, or null if it succeeded. */
type Failure = string | null;

const TIMEOUT_DEFAULT = 30_000;
const REPEAT_ABORT_MILLISECONDS = 3_000;
const REASON_LENGTH_MAX = 1_000;

/** The hooks running on one node of one system. A restarted actor waits for those of its previous incarnation. */
class RunningHooks {
  readonly calls = new Map<string, Promise<unknown>>();
}

export class HookRunner {
  readonly #ctx: Context;
  readonly #host: ClientHost;
  readonly #group: string;
  readonly #participant: string;
  readonly #hooks: ParticipantHooks<never>;
  readonly #timeout: number | undefined;
  /** The calls in flight, oldest first. */
  readonly #controllers = new Map<AbortController, { readonly call: HookCall; readonly since: number }>();
  /** Describes the last failure of each `commit` or `abort` that is being retried. */
  readonly #failures = new Map<TransactionId, string>();
  /** The functions that abort each `prepare` in flight. */
  readonly #preparing = new Map<TransactionId, () => void>();
  /** For each `prepare` that has timed out and is still running, whether `abort` has been called since. */
  readonly #overtaken = new Map<TransactionId, boolean>();
  /** The raised timeouts of the hooks that have timed out. */
  readonly #timeouts = new Map<TransactionId, number>();

  constructor(
    ctx: Context,
    group: string,
    participant: string,
    hooks: ParticipantHooks<never>,
    settings: ParticipantSettings,
  ) {
    this.#ctx = ctx;
    this.#host = clientHost(ctx);
    this.#group = group;
    this.#participant = participant;
    this.#hooks = hooks;
    this.#timeout = settings.timeout;
    const part = { type: 'handlers', name: `${group}/${participant}` } as const;
    const check = ({ stuckAfter }: { readonly stuckAfter: number }): Findings => {
      const reason = this.#problem(stuckAfter);
      return { parts: reason === undefined ? [] : [{ ...part, state: 'degraded', reason }] };
    };
    this.#host.onEnd(ctx.cell.kernel.use(Monitor).add(part, check));
    this.#host.onEnd(() => {
      for (const each of this.#controllers.keys())
        each.abort(new Error(`The participant '${participant}' has stopped.`));
    });
  }

  /** Aborts the signal of a transaction's `prepare`. */
  cancel(id: TransactionId): void {
    this.#preparing.get(id)?.();
  }

  /** Resolves when the hook has finished, or has exceeded the participant's own `timeout`. It never rejects. */
  call(call: HookCall): Promise<Failure> {
    const { hook, id } = call;
    const key = `${this.#group}/${this.#participant}/${id}`;
    const running = this.#ctx.cell.kernel.use(RunningHooks).calls;
    const controller = new AbortController();
    const { promise, resolve } = Promise.withResolvers<Failure>();
    const timeout = this.#timeouts.get(id) ?? this.#timeout ?? TIMEOUT_DEFAULT;
    let cancelTimer: (() => void) | undefined;
    let isOver = false;
    const end = (failure: Failure): void => {
      isOver = true;
      cancelTimer?.();
      if (running.get(key) === promise) running.delete(key);
      this.#controllers.delete(controller);
      if (hook === 'prepare') this.#preparing.delete(id);
      else if (failure === null) for (const each of [this.#timeouts, this.#failures]) each.delete(id);
      else this.#failures.set(id, `The ${hook} hook of transaction ${id} is being retried: ${failure}`);
      resolve(failure);
    };
    const onTimeout = (): void => {
      const failure = this.#timedOut(call, controller, timeout);
      // Hooks may be idempotent only as long as they do not overlap, so giving one up needs the user's consent.
      if (this.#timeout === undefined) return;
      if (hook === 'prepare') this.#overtaken.set(id, false);
      end(failure);
    };
    const startTimer = (): void => {
      if (timeout !== Infinity) cancelTimer ??= this.#host.after(timeout, onTimeout);
    };
    this.#controllers.set(controller, { call, since: this.#host.now() });
    if (this.#overtaken.has(id)) this.#overtaken.set(id, true);
    if (hook !== 'prepare' || this.#timeout !== undefined) startTimer();
    if (hook === 'prepare')
      this.#preparing.set(id, () => {
        startTimer();
        controller.abort(new Error(`Transaction ${id} was aborted.`));
      });
    void this.#invoke(call, controller.signal, running.get(key)).then((failure) => {
      if (!isOver) return end(failure);
      if (hook !== 'prepare') return;
      const isOvertaken = this.#overtaken.get(id);
      this.#overtaken.delete(id);
      if (isOvertaken) void this.#abortAgain(call);
    });
    running.set(key, promise);
    return promise;
  }

  /** Describes a hook that holds up its transaction, for the health report. */
  #problem(stuckAfter: number): string | undefined {
    const [oldest] = this.#controllers.values();
    const age = this.#host.now() - (oldest?.since ?? 0);
    if (oldest === undefined || age < stuckAfter) return this.#failures.values().next().value;
    const advice = this.#timeout === undefined ? " Pass its signal to its I/O, or set the participant's timeout." : '';
    return `The ${oldest.call.hook} hook of transaction ${oldest.call.id} has been running for ${Math.round(age)} ms.${advice}`;
  }

  async #invoke(call: HookCall, signal: AbortSignal, previous: Promise<unknown> | undefined): Promise<Failure> {
    // Release 0.1 logged no global id, and its hooks named the transaction by its number.
    const { hook, id, globalId = String(id), payload, memo } = call;
    await previous;
    try {
      signal.throwIfAborted();
      const context = { id, globalId, participant: this.#participant, signal, ctx: this.#ctx, memo };
      const result = await this.#hooks[hook](decoded(plainFromBytes(payload as Uint8Array)) as never, context);
      return hook === 'prepare' && result === false ? 'prepare returned false' : null;
    } catch (error) {
      if (hook !== 'prepare' && !signal.aborted)
        this.#host.log.error({ err: error, id, hook }, 'a transaction hook failed and will be retried');
      return reasonOf(error);
    }
  }

  #timedOut({ hook, id }: HookCall, controller: AbortController, timeout: number): string {
    const message = `The ${hook} hook of '${this.#participant}' did not finish within ${timeout} ms`;
    const advice =
      this.#timeout === undefined
        ? " Its transaction waits for it. Pass the hook's signal to its I/O, or set the participant's timeout."
        : '';
    const error = commitError('TROUPE_COMMIT_HOOK_TIMEOUT', `${message}.${advice}`, { id, hook });
    if (hook !== 'prepare') this.#timeouts.set(id, 2 * timeout);
    this.#host.log.error({ err: error, id, hook }, 'a transaction hook timed out');
    controller.abort(error);
    return message;
  }

  /** A `prepare` that ends after it was given up may have reserved something since `abort` ran. */
  async #abortAgain(call: HookCall): Promise<void> {
    if (this.#host.isEnded || (await this.call({ ...call, hook: 'abort' })) === null) return;
    this.#host.after(REPEAT_ABORT_MILLISECONDS, () => void this.#abortAgain(call));
  }
}

function reasonOf(error: unknown): string {
  try {
    return String(error instanceof Error ? error.message : error).slice(0, REASON_LENGTH_MAX);
  } catch {
    return 'the hook threw a value that cannot be converted to a string';
  }
}

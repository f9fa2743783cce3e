/** One call that changes the members: its deadline, its checks, and the error that reports how far it has come. */
import { isTroupeError, type NodeId, TroupeError } from '@troupe/protocol';
import { CHANGE_TIMEOUT, createError, type Lifetime, type RequestOptions } from '@troupe/service-kit';
import type { Epoch, EpochProtocol } from './epoch-protocol.ts';

/** The pause between two attempts grows, because each involves a quorum. @units milliseconds */
const PAUSE = { min: 10, max: 500, share: 1 / 8 } as const;

export class EpochChange<E extends Epoch> {
  /** What the call is waiting for. */
  obstacle: string | undefined;
  /** Whether a store has been replaced, a process invited, or a stop attempted. */
  mayHaveEffect = false;
  readonly #lifetime: Lifetime;
  readonly #protocol: EpochProtocol<E>;
  readonly #action: string;
  readonly #signal: AbortSignal | undefined;
  readonly #begin: number;
  readonly #deadline: number;
  #isChecked = false;

  /** @param action such as `add n4 to` */
  constructor(lifetime: Lifetime, protocol: EpochProtocol<E>, action: string, options: RequestOptions) {
    this.#lifetime = lifetime;
    this.#protocol = protocol;
    this.#action = action;
    this.#signal = options.signal;
    this.#begin = lifetime.host.now();
    this.#deadline = this.#begin + (options.timeout ?? CHANGE_TIMEOUT);
  }

  /** Calls `attempt` until it returns true. */
  async repeat(attempt: () => Promise<boolean>): Promise<void> {
    const { host, name } = this.#lifetime;
    let cause: unknown;
    try {
      while (!(await attempt())) {
        const age = host.now() - this.#begin;
        const pause = Math.min(PAUSE.max, PAUSE.min + PAUSE.share * age, this.#deadline - host.now());
        await host.sleep(Math.max(1, Math.ceil(pause)));
        if (host.now() >= this.#deadline) throw this.#timedOut(undefined);
      }
      return;
    } catch (error) {
      cause = error;
    }
    if (!isTroupeError(cause) || cause.kind === 'outcome-unknown') throw cause;
    // The last attempt may have had too little time.
    if (cause.kind === 'unavailable' && this.obstacle !== undefined && host.now() >= this.#deadline)
      throw this.#timedOut(cause);
    if (!this.mayHaveEffect || cause.kind === 'failed' || cause.code === this.#protocol.otherMachine) throw cause;
    const message = `${cause.message} The change is not finished. Repeat the call.`;
    throw new TroupeError(cause.code, message, { data: { name, ...cause.data }, cause, kind: 'outcome-unknown' });
  }

  current(): Promise<E> {
    return this.#protocol.current(this.#left());
  }

  /** Call it before each step that has an effect. */
  async mustBePossible(current: E): Promise<void> {
    if (!this.#isChecked) await this.#protocol.mustBeAbleToStop(current, this.#left());
    this.#isChecked = true;
  }

  /** Whether these members, with a joiner that is ready, are a quorum of `size` members. */
  async areQuorum(current: E, members: readonly NodeId[], size: number, joiner?: NodeId): Promise<boolean> {
    const standings = await Promise.all(members.map((id) => this.#protocol.standingOf(id, current)));
    const absent = members.filter((id, at) => standings[at] !== 'voter' && id !== joiner);
    if (members.length - absent.length >= this.#protocol.quorumOf(size)) return true;
    const why = absent.length > 0 ? `, because ${absent.join(', ')} did not answer or catch up` : '';
    this.obstacle = `the other members would not be a quorum${why}`;
    return false;
  }

  /** Tries once to make these nodes the members. A stop cannot be taken back, so they must be able to serve. */
  async stop(current: E, nodes: readonly NodeId[], joiner?: NodeId): Promise<void> {
    await this.mustBePossible(current);
    if (!(await this.areQuorum(current, nodes, nodes.length, joiner))) return;
    this.mayHaveEffect = true;
    this.obstacle = (await this.#protocol.stop(current, nodes, joiner, this.#left())) ?? 'the change is not confirmed';
  }

  #left(): RequestOptions {
    const timeout = Math.max(1, Math.ceil(this.#deadline - this.#lifetime.host.now()));
    return { timeout, ...(this.#signal && { signal: this.#signal }) };
  }

  #timedOut(cause: unknown): Error {
    const { name } = this.#lifetime;
    const code = this.mayHaveEffect ? 'TROUPE_SERVICE_OUTCOME_UNKNOWN' : 'TROUPE_SERVICE_UNAVAILABLE';
    return createError(
      code,
      `Cannot ${this.#action} '${name}' in time: ${this.obstacle}. Repeat the call.`,
      { name },
      cause,
    );
  }
}

/**
 * One call to the orchestrators, and its errors. Crashes do not end a call: resending it runs no step again, and the
 * orchestrator itself parks a step that ends its thread.
 */
import type { Ref } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import type { Lifetime } from '@troupe/service-kit';
import { CallRecord } from '@troupe/service-kit/internal';
import { sagaError } from './errors.ts';
import type { Answer, Call } from './server.ts';

/** A call fails when no orchestrator has been active for this long, whatever its timeout. */
const UNAVAILABLE_MILLISECONDS = 30_000;
/** The calls that change the log. */
const WRITES: readonly Call['kind'][] = ['start', 'run', 'cancel', 'retry', 'resolve'];

export class SagaCall extends CallRecord {
  /** The orchestrators that could not serve it in this round. */
  tried: Ref<unknown>[] = [];
  readonly #lifetime: Lifetime;
  readonly #request: Call;
  readonly #calledAt: number;
  readonly #calledAtWall: number;
  /** When an orchestrator was last known to be active. */
  #activeAt: number;

  constructor(lifetime: Lifetime, request: Call, timeout: number, signal: AbortSignal | undefined) {
    super(timeout, signal, WRITES.includes(request.kind));
    this.#lifetime = lifetime;
    this.#request = request;
    this.#calledAt = lifetime.host.now();
    this.#calledAtWall = lifetime.host.wall();
    this.#activeAt = this.#calledAt;
    this.start(this.#calledAt);
  }

  /** Returns the time left for the next attempt, or throws if the call is over. A timeout of 0 allows one attempt. */
  mustContinue(isFirst: boolean): number {
    if (this.#lifetime.isClosed) throw closed(this.#data, this.mayHaveEffect);
    const now = this.#lifetime.host.now();
    const left = Math.min(this.timeLeft(now), this.#activeAt + UNAVAILABLE_MILLISECONDS - now);
    if (this.isCancelled || (left <= 0 && !isFirst)) throw this.unanswered(this.last);
    return left;
  }

  /** Returns the message of the next attempt. A repeated start carries the time of the first. */
  message(): Call {
    const request = this.#request;
    if (!this.isUnsure || !('data' in request)) return request;
    return { ...request, firstSent: { at: this.#calledAtWall, age: this.#lifetime.host.now() - this.#calledAt } };
  }

  /** Throws the error, unless an earlier attempt has already retried or resolved the compensation. */
  onRejected(error: unknown): null {
    if (this.isUnsure && isTroupeError(error, 'TROUPE_SAGA_NOT_PARKED')) return null;
    throw error;
  }

  /** Records an attempt that ended without a result. */
  onUnfinished(ref: Ref<unknown>, answer: Answer): void {
    const { host } = this.#lifetime;
    this.endAttempt(answer.kind !== 'inactive' || answer.mayHaveArrived);
    this.tried.push(ref);
    if (answer.kind === 'inactive') {
      // An ask that the caller's own deadline cut short shows nothing about the orchestrator.
      if (this.timeLeft(host.now()) > 1) this.last = answer.error ?? this.last;
    } else if (answer.kind === 'interrupted') {
      // A caller in the orchestrator's process would hold up the shutdown. Others can wait for the successor.
      if (!host.isRemote(ref)) throw interrupted(this.#request, this.#data);
    } else {
      this.#activeAt = host.now();
      this.last = undefined;
      this.tried = [];
    }
  }

  /** @param cause why no orchestrator was active, or undefined if one was */
  unanswered(cause: unknown): Error {
    const data = this.#data;
    const what = `${this.#request.kind}(${data.id === null ? '' : `'${data.id}'`}) on the sagas '${data.name}'`;
    const advice = this.mayHaveEffect ? REPEAT : 'The call had no effect.';
    if (this.isCancelled) {
      const message = `${what} was aborted. ${advice}`;
      return sagaError('TROUPE_SAGA_ABANDONED', message, data, this.signal?.reason, this.kindFor('cancelled'));
    }
    if (cause === undefined)
      return sagaError('TROUPE_SAGA_ABANDONED', `${what} timed out. ${advice}`, data, cause, this.kindFor('timeout'));
    const message = `${what} found no active orchestrator: ${(cause as Error).message} ${advice}`;
    return sagaError('TROUPE_SAGA_UNAVAILABLE', message, data, cause, this.kindFor('unavailable'));
  }

  get #data(): CallData {
    return { name: this.#lifetime.name, id: 'id' in this.#request ? this.#request.id : null };
  }
}

type CallData = { readonly name: string; readonly id: string | null };

const REPEAT = 'It may still take effect. Repeat the call with the same id.';

export function closed(data: CallData, mayHaveEffect: boolean): Error {
  const message = `The handle to the sagas '${data.name}' is closed.${mayHaveEffect ? ` The call was already sent. ${REPEAT}` : ''}`;
  return sagaError('TROUPE_SAGA_NOT_RUNNING', message, data, undefined, mayHaveEffect ? 'outcome-unknown' : 'closed');
}

function interrupted({ kind }: Call, data: CallData): Error {
  const message = `A shutdown has interrupted the saga '${data.id}'. The next orchestrator resumes it. Wait for its id then.`;
  return sagaError('TROUPE_SAGA_NOT_RUNNING', message, data, undefined, kind === 'run' ? 'outcome-unknown' : 'closed');
}

/** Sends calls to the active orchestrator, and resends them when it crashes or another takes over. */
import type { Ref } from '@troupe/actors';
import { isTroupeError } from '@troupe/protocol';
import type { Cancel, ClientHost, RequestOptions } from '@troupe/service-kit';
import { PENDING_MILLISECONDS } from './candidate.ts';
import type { OrchestratorProtocol } from './define-saga.ts';
import { sagaError } from './errors.ts';
import type { Answer, Call } from './server.ts';

export type OrchestratorRef = Ref<OrchestratorProtocol>;

/** An active orchestrator answers at least every `PENDING_MILLISECONDS`. */
const ASK_TIMEOUT = 2 * PENDING_MILLISECONDS;
/** A call fails when no orchestrator has been active for this long, whatever its timeout. */
const UNAVAILABLE_MILLISECONDS = 30_000;
const PAUSE_MILLISECONDS = { min: 10, max: 250 };

/** Returns the receptionist key of the orchestrators that share a log. A log within one process is private to it. */
export function orchestratorsKey({ process = '' }: ClientHost, name: string, isClustered: boolean): string {
  return isClustered ? `troupe/saga/cluster/${name}` : `troupe/saga/process/${encodeURIComponent(process)}/${name}`;
}

export class Connection {
  readonly host: ClientHost;
  readonly name: string;
  readonly #stopWatching: Cancel;
  #refs: readonly OrchestratorRef[];
  /** The orchestrator that answered last. */
  #active: OrchestratorRef | undefined;
  #isClosed = false;

  constructor(host: ClientHost, name: string, key: string, refs: readonly OrchestratorRef[]) {
    this.host = host;
    this.name = name;
    this.#refs = refs;
    this.#stopWatching = host.watch(key, (current) => {
      this.#refs = current as readonly OrchestratorRef[];
    });
  }

  get isClosed(): boolean {
    return this.#isClosed || this.host.isEnded;
  }

  close(): void {
    this.#isClosed = true;
    this.#stopWatching();
  }

  /** @throws (rejects) TROUPE_SAGA_NOT_RUNNING, TROUPE_SAGA_UNAVAILABLE, TROUPE_SAGA_ABANDONED, and the call's own errors */
  async call(call: Call, timeout: number, signal: RequestOptions['signal']): Promise<unknown> {
    const { host, name } = this;
    const data = { name, id: 'id' in call ? call.id : null };
    let activeAt = host.now();
    const deadline = activeAt + timeout;
    let tried: OrchestratorRef[] = [];
    let pause = PAUSE_MILLISECONDS.min;
    let cause: unknown;
    let mayHaveArrived = false;
    for (let isResent = false; ; isResent = true) {
      if (this.isClosed)
        throw sagaError('TROUPE_SAGA_NOT_RUNNING', `The handle to the sagas '${name}' is closed.`, data);
      const left = Math.min(deadline, activeAt + UNAVAILABLE_MILLISECONDS) - host.now();
      if (signal?.aborted === true || (left <= 0 && isResent)) throw giveUp(call, data, signal, cause);
      const ref = [this.#active, ...this.#refs].find((one) => one !== undefined && !tried.includes(one));
      if (ref === undefined) {
        cause ??= new Error('Every orchestrator is a standby, or none is running.');
        await new Promise<void>((resolve) => {
          const forget = host.onEnd(resolve);
          host.after(Math.min(pause, left), () => resolve(forget()));
        });
        pause = Math.min(2 * pause, PAUSE_MILLISECONDS.max);
        tried = [];
        continue;
      }
      const answer = await this.#ask(ref, call, Math.max(1, Math.min(left, ASK_TIMEOUT)), signal);
      if (answer.kind === 'inactive') {
        // An ask that the caller's own deadline cut short says nothing about the orchestrator.
        if (host.now() < deadline - 1) cause = answer.error ?? cause;
        mayHaveArrived ||= answer.mayHaveArrived;
        if (this.#active === ref) this.#active = undefined;
        tried.push(ref);
        continue;
      }
      this.#active = ref;
      if (answer.kind === 'done') return answer.value;
      if (answer.kind === 'rejected') {
        // An earlier copy of this call has already retried or resolved the compensation.
        if (mayHaveArrived && isTroupeError(answer.error, 'TROUPE_SAGA_NOT_PARKED')) return null;
        throw answer.error;
      }
      mayHaveArrived = true;
      [activeAt, cause, tried] = [host.now(), undefined, []];
    }
  }

  async #ask(ref: OrchestratorRef, call: Call, timeout: number, signal: RequestOptions['signal']): Promise<Answer> {
    try {
      const options = signal === undefined ? { timeout } : { timeout, signal };
      return await this.host.detached(() => ref.ask.call(call, options));
    } catch (error) {
      if (!isTroupeError(error) && signal?.aborted !== true) throw error;
      return { kind: 'inactive', error, mayHaveArrived: true };
    }
  }
}

function giveUp(
  { kind }: Call,
  data: { readonly name: string; readonly id: string | null },
  signal: RequestOptions['signal'],
  cause: unknown,
): Error {
  const what = `${kind}(${data.id === null ? '' : `'${data.id}'`}) on the sagas '${data.name}'`;
  const advice = 'It may still take effect. Repeat the call with the same id.';
  if (signal?.aborted === true)
    return sagaError('TROUPE_SAGA_ABANDONED', `${what} was aborted. ${advice}`, data, signal.reason);
  if (cause === undefined) return sagaError('TROUPE_SAGA_ABANDONED', `${what} timed out. ${advice}`, data);
  const message = `${what} found no active orchestrator: ${(cause as Error).message} ${advice}`;
  return sagaError('TROUPE_SAGA_UNAVAILABLE', message, data, cause);
}

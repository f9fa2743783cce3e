/**
 * The async contexts of the operations that share requests. The requests get their headers in one of these contexts.
 * Equal headers do not make equal users, so an operation is checked again when those headers change:
 * 1. Ann and Bob have no token yet, and share a session.
 * 2. The gateway rejects it, and the headers function fetches a token in Ann's context.
 * 3. Bob's call would now run as Ann.
 */

import type { PendingCall } from './pending-call.ts';
import type { Reader } from './reader.ts';
import { lost, type Transport } from './transport.ts';
import { areAlike, identityOf } from './users.ts';

export type RunInContext = <T>(work: () => T) => T;
export type Task = PendingCall | Reader;

export interface Caller {
  readonly context: RunInContext;
  /** The last headers that are known to be right for it. */
  headers: Headers | undefined;
}

export const runHere: RunInContext = (work) => work();

export class Callers {
  /** The context in which requests get their headers. */
  context: RunInContext = runHere;
  readonly #transport: Transport;
  readonly #byTask = new WeakMap<Task, Caller>();

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  add(task: Task, caller: Caller): void {
    this.#byTask.set(task, caller);
  }

  mustCheck(task: Task, current: Headers): boolean {
    const { context, headers } = this.#byTask.get(task) as Caller;
    return context !== this.context && (headers === undefined || identityOf(headers) !== identityOf(current));
  }

  /**
   * Resolves with each task's caller and its own headers, or with undefined for a task that may use the current ones.
   *
   * @param rejected The headers that `current` has renewed.
   * @throws (rejects) a `RequestFailure`
   */
  async check(
    tasks: readonly Task[],
    current: Headers,
    rejected: Headers | undefined,
    signal: AbortSignal,
  ): Promise<(Caller | undefined)[]> {
    const callers = tasks.map((task) => this.#byTask.get(task) as Caller);
    const results = await Promise.all(callers.map((caller) => this.#headersOf(caller, false)));
    const mustRenew = (own: Headers | undefined): boolean => areAlike(own, rejected) && !areAlike(own, current);
    // A renewal may use up a refresh token, so renewals do not overlap. It may also serve the next callers.
    let hasRenewed = false;
    for (const [index, caller] of callers.entries()) {
      if (signal.aborted) throw lost();
      if (hasRenewed && mustRenew(results[index])) results[index] = await this.#headersOf(caller, false);
      if (!mustRenew(results[index])) continue;
      results[index] = await this.#headersOf(caller, true);
      hasRenewed = true;
    }
    // The headers may have changed again for all contexts.
    const areCurrent = results.every((own) => areAlike(own, current));
    const latest = areCurrent ? current : await this.context(() => this.#transport.headers(false));
    return callers.map((caller, index) => {
      const own = results[index];
      const mayShare = areAlike(own, current) || (areAlike(own, latest) && !areAlike(own, rejected));
      if (!mayShare) return { context: caller.context, headers: own };
      caller.headers = current;
      return undefined;
    });
  }

  #headersOf({ context }: Caller, isRejected: boolean): Promise<Headers | undefined> {
    return context(() => this.#transport.headers(isRejected)).catch(() => undefined);
  }
}

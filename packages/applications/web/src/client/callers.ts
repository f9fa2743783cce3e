/**
 * The async contexts of the operations that share requests. The requests get their headers in one of these contexts.
 * Equal headers do not make equal users, so an operation is checked again when those headers change:
 * 1. Ann and Bob have no token yet, and share a session.
 * 2. The gateway rejects it, and the headers function fetches a token in Ann's context.
 * 3. Bob's call would now run as Ann.
 */

import type { PendingCall } from './pending-call.ts';
import type { Reader } from './reader.ts';
import type { Transport } from './transport.ts';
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
   * Resolves with the task's caller and its own headers, unless it may use the current ones.
   *
   * @param rejected The headers that `current` has renewed.
   * @throws (rejects) a `RequestFailure`
   */
  async check(task: Task, current: Headers, rejected: Headers | undefined): Promise<Caller | undefined> {
    const caller = this.#byTask.get(task) as Caller;
    const ask = (isRejected: boolean): Promise<Headers | undefined> =>
      caller.context(() => this.#transport.headers(isRejected)).catch(() => undefined);
    let own = await ask(false);
    if (areAlike(own, rejected) && !areAlike(own, current)) own = await ask(true);
    if (!areAlike(own, current)) {
      // The headers may have changed again for all contexts.
      const latest = await this.context(() => this.#transport.headers(false));
      if (!areAlike(own, latest) || areAlike(own, rejected)) return { context: caller.context, headers: own };
    }
    caller.headers = current;
    return undefined;
  }
}

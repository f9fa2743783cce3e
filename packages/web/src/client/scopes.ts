/**
 * Chooses the session of each operation. A frame has one set of headers, but a server may share a client among its users,
 * with a `headers` function that reads an `AsyncLocalStorage`. Operations share a session only if their headers agree.
 */

import type { ClientOptions } from './options.ts';
import { PendingCall } from './pending-call.ts';
import type { Reader } from './reader.ts';
import { Session } from './session.ts';
import { noCredentials, Transport } from './transport.ts';

export type RunInContext = <T>(work: () => T) => T;

type Task = PendingCall | Reader;

interface Scope {
  readonly session: Session;
  /** The async context in which the session calls the headers function, and the identity that it last had. */
  context: RunInContext;
  identity: string | undefined;
}

interface Waiting {
  readonly task: Task;
  readonly context: RunInContext;
  readonly ready: Promise<unknown>;
  /** The headers, once `ready` has resolved. */
  result?: readonly [Headers | undefined];
  isRemoved?: true;
}

/** How long an operation waits for its headers, in milliseconds. Its session then asks for them again. */
const HEADERS_TIMEOUT = 30_000;
/** These headers differ for each request, and name no user. */
const TRACING = /trace|baggage|request-id|correlation-id/;

interface Contexts {
  snapshot(): RunInContext;
}

interface Runtime {
  readonly process?: { getBuiltinModule?(name: string): { AsyncLocalStorage: Contexts } };
}

/** Browsers have no async contexts. */
export const contexts: Contexts | undefined = (globalThis as Runtime).process?.getBuiltinModule?.(
  'async_hooks',
).AsyncLocalStorage;
const runHere: RunInContext = (work) => work();

export const identityOf = (headers: Headers | undefined): string | undefined =>
  headers && JSON.stringify([...headers].filter(([name]) => !TRACING.test(name)));

export class Scopes {
  readonly #transport: Transport;
  readonly #hasFunction: boolean;
  readonly #create: () => Scope;
  #latest: Scope;
  #others: Scope[] = [];
  /** The operations that wait for their headers, oldest first. */
  readonly #waiting = new Set<Waiting>();

  constructor(options: ClientOptions, timeout: number, onUnsupported: (tasks: Task[]) => void) {
    const { headers } = options;
    this.#transport = new Transport(options);
    this.#hasFunction = typeof headers === 'function';
    this.#create = () => {
      const bound: ClientOptions =
        typeof headers === 'function' ? { ...options, headers: (at) => scope.context(() => headers(at)) } : options;
      const session = new Session(new Transport(bound), options, timeout, onUnsupported);
      const scope: Scope = { session, context: runHere, identity: undefined };
      return scope;
    };
    this.#latest = this.#create();
  }

  captureContext(): RunInContext {
    return (this.#hasFunction && contexts?.snapshot()) || runHere;
  }

  add(task: Task, context: RunInContext): void {
    if (!this.#hasFunction) return addTo(this.#latest, task, undefined);
    const ready = this.#headersIn(context, task).then((headers) => (waiting.result = [headers]));
    const waiting: Waiting = { task, context, ready };
    if (task instanceof PendingCall) task.lastFailure = noCredentials();
    else task.source = { add() {}, remove: () => void (waiting.isRemoved = true) };
    if (this.#waiting.add(waiting).size === 1) void this.#drain();
  }

  async #drain(): Promise<void> {
    const { session } = this.#latest;
    session.expect(true);
    for (const waiting of this.#waiting) {
      // Operations that are ready together go in one frame.
      if (waiting.result === undefined) await waiting.ready;
      const { task, context, result: [headers] = [] } = waiting;
      const identity = identityOf(headers);
      const scope = this.#find(identity) ?? ((await this.#agreesWithLatest(waiting)) ? this.#latest : this.#create());
      this.#waiting.delete(waiting);
      if (waiting.isRemoved || (task as PendingCall).isSettled) continue;
      if (scope.session.isIdle) scope.context = context;
      scope.identity = identity;
      if (scope !== this.#latest)
        this.#others = [...this.#others, this.#latest].filter((each) => each !== scope && !each.session.isIdle);
      addTo((this.#latest = scope), task, headers);
    }
    session.expect(false);
  }

  #find(identity: string | undefined): Scope | undefined {
    const latest = this.#latest;
    if (contexts === undefined) return latest;
    const known = [latest, ...this.#others].find((each) => identity !== undefined && each.identity === identity);
    return known ?? (latest.session.isIdle ? latest : undefined);
  }

  /** Whether the headers have changed for all contexts, as they do when a token is renewed. */
  async #agreesWithLatest({ task, context }: Waiting): Promise<boolean> {
    const [own, other] = await Promise.all([context, this.#latest.context].map((each) => this.#headersIn(each, task)));
    return identityOf(own) === identityOf(other);
  }

  /** Resolves with undefined if the function throws or takes too long, or if the call ends first. */
  #headersIn(context: RunInContext, task: Task): Promise<Headers | undefined> {
    return new Promise((resolve) => {
      const end = (headers?: Headers): void => {
        clearTimeout(timer);
        resolve(headers);
      };
      const giveUp = (): void => end();
      const timer = setTimeout(giveUp, HEADERS_TIMEOUT);
      if (task instanceof PendingCall) task.result.catch(giveUp);
      context(() => this.#transport.headers(false)).then(end, giveUp);
    });
  }
}

function addTo({ session }: Scope, task: Task, headers: Headers | undefined): void {
  if (task instanceof PendingCall) task.lastFailure = headers === undefined ? task.lastFailure : undefined;
  else task.source = session.operations;
  session.add(task, headers);
}

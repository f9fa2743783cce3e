/**
 * Notes when requests reach the servers of this process, which is before the application's middleware runs:
 * 1. Middleware loads the user of a request.
 * 2. The user signs out, and the application calls `disconnect`.
 * 3. The request reaches the gateway, where it would look newer than the `disconnect`.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Inbound } from './responder.ts';
import type { Arrival, Revocations } from './revocations.ts';

const CHANNELS = ['http.server.request.start', 'http2.server.stream.created'];

/** HTTP/2 reports only the stream. */
interface Started {
  readonly stream?: object;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export class Arrivals {
  readonly #revocations: Revocations;
  readonly #prefix: string;
  readonly #byMessage = new WeakMap<object, Arrival>();
  readonly #context = new AsyncLocalStorage<Arrival>();
  /** The open requests below the prefix, oldest first. */
  readonly #open = new Map<IncomingMessage, ServerResponse>();
  readonly close: () => void;

  constructor(revocations: Revocations, prefix: string) {
    this.#revocations = revocations;
    this.#prefix = `${prefix}/`;
    this.close = listen(new WeakRef(this));
  }

  /** The request in whose async context the caller runs. */
  get current(): Arrival | undefined {
    return this.#context.getStore();
  }

  onStart({ stream, request, response }: Started): void {
    const arrival = { epoch: this.#revocations.epoch };
    this.#byMessage.set(stream ?? request, arrival);
    this.#context.enterWith(arrival);
    if (!request?.url?.startsWith(this.#prefix)) return;
    this.#open.set(request, response);
    // Each gateway adds a listener, which must not use up the application's.
    if (response.getMaxListeners() > 0) response.setMaxListeners(response.getMaxListeners() + 1);
    response.once('close', () => this.#open.delete(request));
  }

  /** Returns the arrival of a request, or one with the current epoch if no server has reported it. */
  find({ message, url, headers }: Inbound): Arrival {
    const { epoch } = this.#revocations;
    if (message !== undefined) return this.#byMessage.get(message) ?? { epoch };
    // A `Request` does not lead to its message. It is as old as the oldest unanswered one that looks the same.
    for (const [request, { headersSent }] of this.#open) {
      const arrival = this.#byMessage.get(request) as Arrival;
      if (arrival.epoch === epoch) break;
      const isAlike =
        request.headers.cookie === headers.cookie && request.headers.authorization === headers.authorization;
      if (headersSent) this.#open.delete(request);
      else if (isAlike && request.url?.split('?')[0] === url.pathname) return arrival;
    }
    return { epoch };
  }
}

/** Returns the function that unsubscribes. The reference is weak, because a simulated kill closes no gateway. */
function listen(arrivals: WeakRef<Arrivals>): () => void {
  const stop = (): void => {
    for (const channel of CHANNELS) unsubscribe(channel, onStart);
  };
  const onStart = (message: unknown): void => {
    const target = arrivals.deref();
    if (target === undefined) stop();
    else target.onStart(message as Started);
  };
  for (const channel of CHANNELS) subscribe(channel, onStart);
  return stop;
}

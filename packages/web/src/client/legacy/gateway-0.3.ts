/** Uses the procedures of release 0.3, which every gateway has and which need no session. */

import type { PendingCall } from '../pending-call.ts';
import type { Reader } from '../reader.ts';
import type { RunInContext } from '../scopes.ts';
import {
  backoff,
  decode,
  lost,
  type RequestFailure,
  type Result,
  serializer,
  type Transport,
  UNAUTHENTICATED,
} from '../transport.ts';
import { Connection } from './connection.ts';

/** After this many milliseconds, new operations try a session again. */
const PERIOD = 10_000;

export class Gateway03 {
  readonly #transport: Transport;
  readonly #shared = this.connect();
  /** The last call to each key, until it has finished. */
  readonly #lastCalls = new Map<string, Promise<unknown>>();
  #until = -Infinity;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Whether an operation on this key must come here. */
  isInUse(key: string): boolean {
    return performance.now() < this.#until || this.#lastCalls.has(key);
  }

  onDetected(): void {
    this.#until = performance.now() + PERIOD;
  }

  connectionFor({ request }: Reader): Connection {
    return request.verb === 'follow' ? this.#shared : this.connect();
  }

  /** @param context The async context of its requests. */
  connect(context: RunInContext = (work) => work()): Connection {
    return new Connection((...args) => context(() => this.#post('subscribe', ...args)));
  }

  /** Sends a call once the earlier calls to its key have finished. */
  call(call: PendingCall): void {
    const { key } = call.request;
    const finished: Promise<unknown> = Promise.resolve(this.#lastCalls.get(key))
      .then(() => this.send(call))
      .then(() => this.#lastCalls.get(key) === finished && this.#lastCalls.delete(key));
    this.#lastCalls.set(key, finished);
  }

  /** Sends a call immediately, and repeats it until it is settled. Never rejects. */
  async send(call: PendingCall): Promise<void> {
    const { group, name, key, input, requestId } = call.request;
    const stop = new AbortController();
    const settled = call.result.catch(() => {});
    call.onSettled = () => stop.abort();
    for (let failures = 0; !call.isSettled; failures++) {
      if (call.timeLeft <= 0) return call.expire();
      const isRejected = call.lastFailure?.code === UNAUTHENTICATED;
      const request = { key, input: decode(JSON.parse(input))[0], requestId, isRepeat: call.isRepeat };
      const result = await Promise.race([
        this.#post(`ask/${group}/${name}`, request, stop.signal, isRejected, () => (call.isSent = true)),
        settled,
      ]);
      if (call.isSettled) return;
      const { failure, body } = result as { failure?: RequestFailure; body?: [unknown] };
      if (failure === undefined) return call.resolve(body?.[0]);
      call.isSent = false;
      call.isRepeat ||= failure.kind === 'outcome-unknown';
      call.lastFailure = failure;
      if (failure.code === UNAUTHENTICATED && !isRejected) continue;
      if (!failure.isRetryable) return call.reject(failure);
      let timer: ReturnType<typeof setTimeout> | undefined;
      await Promise.race([
        new Promise((resolve) => (timer = setTimeout(resolve, backoff(failures, failure)))),
        settled,
      ]);
      clearTimeout(timer);
    }
  }

  async #post(
    path: string,
    input: unknown,
    signal: AbortSignal,
    isRejected: boolean,
    onSend?: () => void,
  ): Promise<Result> {
    const [json, meta] = serializer.serialize(input);
    return await this.#transport.headers(isRejected).then(
      (headers) => {
        // A replaced `fetch` may ignore the signal.
        if (signal.aborted) return { failure: lost() };
        onSend?.();
        return this.#transport.post(path, JSON.stringify({ json, meta }), headers, signal);
      },
      (failure: RequestFailure) => ({ failure }),
    );
  }
}

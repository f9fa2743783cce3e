/**
 * The client under the defaults of 0.3. Each call is a request of its own, made in the caller's async context, because
 * any `fetch`, even the global one, may add the credentials of that context. A stream opens at its first read.
 */

import { decode, serializer } from '../../contract.ts';
import { type Caller, Callers, runHere } from '../callers.ts';
import type { ClientOptions, FollowOptions } from '../options.ts';
import type { PendingCall } from '../pending-call.ts';
import { Reader, type Source } from '../reader.ts';
import { contexts } from '../scopes.ts';
import { backoff, lost, type RequestFailure, type Result, Transport, UNAUTHENTICATED } from '../transport.ts';
import { identityOf } from '../users.ts';
import { Connection } from './connection.ts';

interface Shared {
  readonly connection: Connection;
  readonly callers: Callers;
}

export class PlainRequests implements Source {
  readonly #transport: Transport;
  readonly #shared = this.#connect();
  readonly #hasFunction: boolean;
  /** The connections of follows, by the identity of their headers. */
  readonly #connections = new Map<string | undefined, Shared>();

  constructor(options: ClientOptions) {
    this.#transport = new Transport(options);
    this.#hasFunction = typeof options.headers === 'function';
  }

  call(call: PendingCall): void {
    void this.#send(call);
  }

  read(request: Reader['request'], options: FollowOptions): Reader {
    return new Reader(this, request, options);
  }

  add(reader: Reader): void {
    if (contexts && this.#hasFunction && reader.request.verb === 'follow') return void this.#addByHeaders(reader);
    reader.source = reader.request.verb === 'follow' ? this.#shared : this.#connect();
    reader.source.add(reader);
  }

  /** A stream that has not been read holds nothing. */
  remove(): void {}

  /** Follows share a request only if their headers agree, because a server may share the client among its users. */
  async #addByHeaders(reader: Reader): Promise<void> {
    let isRemoved = false;
    reader.source = { add() {}, remove: () => void (isRemoved = true) };
    const headers = await this.#transport.headers(false).catch(() => undefined);
    if (!isRemoved) this.#join(reader, { context: contexts?.snapshot() ?? runHere, headers });
  }

  #join(reader: Reader, caller: Caller): void {
    const identity = caller.headers && identityOf(caller.headers);
    for (const [each, { connection }] of this.#connections) if (connection.isIdle) this.#connections.delete(each);
    const shared = this.#connections.get(identity) ?? this.#share(caller);
    if (identity !== undefined) this.#connections.set(identity, shared);
    shared.callers.add(reader, caller);
    reader.source = shared.connection;
    shared.connection.add(reader);
  }

  /** Creates a connection whose requests run in the caller's context. It gives up the follows of other users. */
  #share({ context }: Caller): Shared {
    const callers = Object.assign(new Callers(this.#transport), { context });
    let last: Headers | undefined;
    const headersFor = async (isRejected: boolean, signal: AbortSignal): Promise<Headers> => {
      const rejected = isRejected ? last : undefined;
      const current = (last = await this.#transport.headers(isRejected));
      let hasMoved = false;
      const readers = [...connection.readers].filter((reader) => callers.mustCheck(reader, current));
      const others = await callers.check(readers, current, rejected, signal);
      for (const [index, reader] of readers.entries()) {
        const caller = others[index];
        if (!caller || !connection.readers.has(reader)) continue;
        for (const [identity, each] of this.#connections)
          if (each.callers === callers) this.#connections.delete(identity);
        connection.remove(reader);
        this.#join(reader, caller);
        hasMoved = true;
      }
      // The request still lists the follows that have moved.
      if (hasMoved) throw lost();
      return current;
    };
    const connection: Connection = new Connection((streams, signal, isRejected) =>
      context(() => this.#post('subscribe', streams, signal, headersFor(isRejected, signal))),
    );
    return { connection, callers };
  }

  #connect(): Connection {
    return new Connection((streams, signal, isRejected) =>
      this.#post('subscribe', streams, signal, this.#transport.headers(isRejected)),
    );
  }

  /** Sends a call immediately, and repeats it until it is settled. Never rejects. */
  async #send(call: PendingCall): Promise<void> {
    const { group, name, key, input, requestId } = call.request;
    const stop = new AbortController();
    const settled = call.result.catch(() => {});
    call.onSettled = () => stop.abort();
    for (let failures = 0; !call.isSettled; failures++) {
      if (call.timeLeft <= 0) return call.expire();
      const isRejected = call.lastFailure?.code === UNAUTHENTICATED;
      const request = { key, input: decode(JSON.parse(input))[0], requestId, isRepeat: call.isRepeat };
      const result = await Promise.race([
        this.#post(
          `ask/${group}/${name}`,
          request,
          stop.signal,
          this.#transport.headers(isRejected),
          () => (call.isSent = true),
        ),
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
    pendingHeaders: Promise<Headers>,
    onSend?: () => void,
  ): Promise<Result> {
    const [json, meta] = serializer.serialize(input);
    return await pendingHeaders.then(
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

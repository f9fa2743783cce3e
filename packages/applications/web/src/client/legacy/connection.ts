/**
 * Carries streams without a session on one HTTP request, because a browser opens only six connections to a host.
 * When the set of streams changes, or the request fails, a new request resumes each from its cursor.
 *
 * A route with the verb `stream` cannot resume, so it has a connection to itself.
 */

import { decode, type Failure, type Update } from '../../contract.ts';
import type { Reader } from '../reader.ts';
import { backoff, bodyOf, IDLE_MAX, lost, type Result, UNAUTHENTICATED } from '../transport.ts';

/** How long changes to the set of streams are gathered, in milliseconds. */
const GATHER = 10;
/** How long a request is kept after its first response, despite such changes. */
const LIFETIME_MIN = 200;
/** The backoff starts again after a request has lasted this long. */
const STABLE = 1_000;

type Transport = (streams: unknown, signal: AbortSignal, isRejected: boolean) => Promise<Result>;

export class Connection {
  readonly #transport: Transport;
  readonly #readers = new Set<Reader>();
  /** The readers that the current request still serves, by their index in it. */
  #served: (Reader | undefined)[] = [];
  #request: AbortController | undefined = undefined;
  #timer: ReturnType<typeof setTimeout> | undefined = undefined;
  #isGathering = false;
  #isOpening = false;
  #resume: (() => void) | undefined = undefined;
  #openedAt = -Infinity;
  #failures = 0;
  #isRejected = false;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  get isIdle(): boolean {
    return this.#readers.size === 0;
  }

  get readers(): ReadonlySet<Reader> {
    return this.#readers;
  }

  /** Called whenever a reader has run out of values. */
  add(reader: Reader): void {
    this.#resume?.();
    if (this.#readers.has(reader)) return;
    this.#readers.add(reader);
    this.#onChange();
  }

  remove(reader: Reader): void {
    if (this.#forget(reader) && this.#readers.size > 0) this.#onChange();
  }

  #forget(reader: Reader): boolean {
    if (!this.#readers.delete(reader)) return false;
    this.#served = this.#served.map((each) => (each === reader ? undefined : each));
    if (this.#readers.size === 0) this.#disconnect();
    return true;
  }

  #onChange(): void {
    if (this.#isGathering) return;
    this.#isGathering = true;
    clearTimeout(this.#timer);
    // A young request is not replaced, or frequent changes would keep any from delivering a value.
    const delay = Math.max(GATHER, this.#openedAt + LIFETIME_MIN - performance.now());
    this.#timer = this.#isOpening ? undefined : setTimeout(() => this.#connect(), delay);
  }

  #disconnect(): void {
    clearTimeout(this.#timer);
    this.#request?.abort();
    this.#resume?.();
    this.#timer = this.#request = undefined;
    this.#isGathering = this.#isOpening = false;
    this.#openedAt = -Infinity;
  }

  async #connect(): Promise<void> {
    this.#disconnect();
    const request = new AbortController();
    this.#request = request;
    this.#served = [...this.#readers];
    this.#isOpening = true;
    const failure = await this.#read(request).catch(lost);
    request.abort();
    if (this.#request !== request) return;
    this.#onOpened();
    const mayRenew = !this.#isRejected;
    // A URL that has worked is not wrong. During a deployment, a proxy may answer with 404 or with a page of its own.
    const isMissing = failure.code === 'TROUPE_WEB_NOT_FOUND';
    for (const [index, reader] of this.#served.entries())
      this.#fail(index, isMissing && reader?.hasConnected ? lost() : failure, mayRenew);
  }

  #onOpened(): void {
    if (!this.#isOpening) return;
    this.#isOpening = false;
    this.#openedAt = performance.now();
    if (this.#isGathering) this.#timer ??= setTimeout(() => this.#connect(), LIFETIME_MIN);
  }

  /** Resolves with the reason why the request ended. */
  async #read(request: AbortController): Promise<Failure> {
    const watch = () => setTimeout(() => request.abort(), IDLE_MAX);
    let idle = watch();
    request.signal.addEventListener('abort', () => clearTimeout(idle));
    const streams = this.#served.map(
      (reader) => reader && { ...reader.request, input: decode(JSON.parse(reader.request.input))[0] },
    );
    const attempt = await this.#transport(streams, request.signal, this.#isRejected);
    if (attempt.failure !== undefined) return attempt.failure.kind === 'outcome-unknown' ? lost() : attempt.failure;
    for await (const text of attempt.events ?? []) {
      if (request.signal.aborted) break;
      clearTimeout(idle);
      if (this.#isOpening) this.#isRejected = false;
      this.#onOpened();
      for (const update of bodyOf(text) as readonly Update[]) this.#deliver(update);
      // Only a reader with its own connection is still served when it is full.
      if (this.#served[0]?.isFull)
        await new Promise<void>((resolve) => {
          this.#resume = resolve;
        });
      if (request.signal.aborted) break;
      idle = watch();
    }
    return lost();
  }

  #deliver(update: Update): void {
    const reader = this.#served[update.index];
    if (reader === undefined) return;
    if (update.error !== undefined) this.#fail(update.index, update.error, reader.request.verb === 'follow');
    else if (update.isDone) this.#end(reader);
    else {
      reader.receive(update);
      if (reader.isFull && reader.request.verb === 'follow') this.remove(reader);
    }
  }

  #fail(index: number, failure: Failure, mayRenew: boolean): void {
    const reader = this.#served[index];
    if (reader === undefined) return;
    this.#served[index] = undefined;
    const isRejected = failure.code === UNAUTHENTICATED;
    this.#isRejected ||= isRejected;
    // The server may still count a stream's last connection, so only a new stream fails at the limit.
    const isOverLimit = failure.code === 'TROUPE_WEB_OVERLOADED' && !reader.hasConnected;
    if (isRejected ? mayRenew : failure.isRetryable && reader.request.verb === 'follow' && !isOverLimit) {
      reader.report('reconnecting');
      if (performance.now() - this.#openedAt > STABLE) this.#failures = 0;
      this.#timer ??= setTimeout(() => this.#connect(), backoff(this.#failures++, failure));
    } else this.#end(reader, failure);
  }

  #end(reader: Reader, failure?: Failure): void {
    this.#forget(reader);
    reader.end(failure);
  }
}

/**
 * Keeps a client's session on the gateway in step with its operations.
 *
 * One frame is in flight at a time, until its receipt. It carries the operations that have not been accepted, so they
 * arrive in order, and its response takes over the session's updates. A session ends when the client has nothing to wait
 * for. If the gateway has lost it, the operations go to a new one.
 */

import { type Frame, HEARTBEAT, type Message, type Receipt } from '../contract.ts';
import { type Entry, markSent, Operations, operationOf } from './operations.ts';
import type { ClientOptions } from './options.ts';
import { Page } from './page.ts';
import { PendingCall } from './pending-call.ts';
import type { Reader } from './reader.ts';
import { Socket } from './socket.ts';
import {
  backoff,
  lost,
  NOT_FOUND,
  noCredentials,
  type RequestFailure,
  randomId,
  type Transport,
  UNAUTHENTICATED,
  unanswered,
} from './transport.ts';
import { type Credentials, Users } from './users.ts';

/** The inputs in one frame, in characters. A larger operation goes alone, and over HTTP. */
const FRAME_MAX = 2 ** 15;
/** These are in milliseconds. A frame without a receipt is sent again, after a time that grows with its size. */
const RECEIPT_TIMEOUT = 10_000;
/** A connection that delivers nothing for this long is dead, even if the socket does not notice. */
const IDLE_MAX = 2.5 * HEARTBEAT;
/** The backoff starts again after a response has lasted this long. A replaced one has as long to end. */
const STABLE = 1_000;
/** A tab without a slot keeps a response open for `hold` if it expects something, and otherwise polls. */
const POLL = { hold: 200, busy: 100, quiet: 1_000 } as const;
/** Replicas of release 0.3 or of another cluster cannot take a frame. This many in a row mean that no replica can. */
const MISSES_MAX = { withSession: 12, without: 3 } as const;

/** One frame and its response. */
interface Exchange {
  readonly controller: AbortController;
  readonly session: string;
  timer?: ReturnType<typeof setTimeout>;
  credentials?: Credentials;
  /** Whether the credentials were asked for after a rejection. */
  isRenewed?: boolean;
  /** The entries in the frame, those that are tried for the first time, and the ids that it closes. */
  entries: Entry[];
  fresh: Entry[];
  closed: number[];
  /** Records that the frame has delivered nothing. */
  unsend?: () => void;
  isOnSocket?: boolean;
  isBrief?: boolean;
  hasUpdates?: true;
  openedAt?: number;
}

export class Session {
  readonly operations: Operations = new Operations((isUrgent) => this.#onChange(isUrgent));
  readonly #transport: Transport;
  readonly #users: Users;
  readonly #socket: Socket;
  readonly #page: Page;
  readonly #timeout: number;
  readonly #onUnsupported: (tasks: (PendingCall | Reader)[]) => void;
  #id = randomId();
  #home: string | undefined = undefined;
  #owner: string | undefined = undefined;
  #serial = 0;
  #received = 0;
  #unconfirmed = 0;
  #window = Infinity;
  /** The frame that has no receipt yet, and the last one that has. */
  #attempt: Exchange | undefined = undefined;
  #link: Exchange | undefined = undefined;
  #timer: ReturnType<typeof setTimeout> | undefined = undefined;
  /** Whether the timer is a wait that the server has asked for. */
  #mustWait = false;
  #isDirty = false;
  #isScheduled = false;
  #isRejected = false;
  #wasLost = false;
  #cutAt: number | undefined = undefined;
  #failures = 0;
  #misses = 0;
  #frameMax = FRAME_MAX;
  #firstHeaders: Headers | undefined = undefined;
  #isExpecting = false;

  /** @param onUnsupported Takes over all operations, because the gateway is of release 0.3. */
  constructor(
    transport: Transport,
    options: ClientOptions,
    timeout: number,
    onUnsupported: (tasks: (PendingCall | Reader)[]) => void,
  ) {
    const url = transport.urlOf('session');
    this.#transport = transport;
    this.#users = new Users(transport);
    this.#socket = new Socket(url, options, () => this.#onChange(true));
    this.#page = new Page(url, () => this.#onPageChange());
    this.#timeout = timeout;
    this.#onUnsupported = onUnsupported;
  }

  get isIdle(): boolean {
    return this.operations.isEmpty && this.#attempt === undefined;
  }

  /** @param headers The result of the headers function when the operation was made. */
  add(task: PendingCall | Reader, headers: Headers | undefined): void {
    if (this.isIdle) this.#firstHeaders = headers;
    this.operations.add(task, headers && task instanceof PendingCall ? this.#users.credentialsOf(headers) : undefined);
  }

  /** Keeps the session for operations that wait for their headers, so that they stay behind a call that was given up. */
  expect(isExpecting: boolean): void {
    this.#isExpecting = isExpecting;
    if (!isExpecting) this.#onChange(false);
  }

  #onChange(isUrgent: boolean): void {
    this.#isDirty ||= isUrgent;
    if (isUrgent && !this.#mustWait) this.#wait(undefined);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      const { entries, closed } = this.operations;
      if (entries.size === 0 && (closed.size === 0 || this.#link === undefined))
        return this.#isExpecting ? undefined : this.#reset();
      const isDue = this.#isDirty || this.#link === undefined;
      if (isDue && this.#attempt === undefined && this.#timer === undefined && !this.#page.isAway)
        void this.#exchange();
    });
  }

  #wait(delay: number | undefined, mustWait = false): void {
    clearTimeout(this.#timer);
    this.#mustWait = mustWait;
    const resume = (): void => {
      this.#mustWait = false;
      this.#onChange(true);
    };
    this.#timer = delay === undefined ? undefined : setTimeout(resume, delay);
  }

  async #exchange(): Promise<void> {
    const exchange: Exchange = {
      controller: new AbortController(),
      session: this.#id,
      entries: [],
      fresh: [],
      closed: [],
    };
    const { signal } = exchange.controller;
    this.#attempt = exchange;
    this.#page.listen(true);
    // The headers function may wait for the user to sign in.
    this.#watch(exchange, IDLE_MAX, noCredentials);
    try {
      for await (const text of await this.#send(exchange)) {
        if (signal.aborted) return;
        if (exchange.session === this.#id) this.#onMessage(exchange, JSON.parse(text), text.length);
      }
      clearTimeout(exchange.timer);
      if (exchange === this.#attempt || exchange === this.#link) throw unanswered();
    } catch (error) {
      this.#onFailure(exchange, (error as RequestFailure)?.kind ? (error as RequestFailure) : unanswered(error));
    }
  }

  async #send(exchange: Exchange): Promise<AsyncIterable<string>> {
    const { operations } = this;
    const { signal } = exchange.controller;
    exchange.isRenewed = this.#isRejected;
    const known = exchange.isRenewed ? undefined : this.#firstHeaders;
    this.#firstHeaders = undefined;
    const headers = known ?? (await this.#transport.headers(exchange.isRenewed));
    signal.throwIfAborted();
    const credentials = (exchange.credentials = this.#users.credentialsOf(headers));
    exchange.fresh = operations.takeFresh(credentials);
    const fresh = new Set(exchange.fresh);
    const batch = operations.batch(this.#frameMax);
    for (const entry of batch)
      if (entry.credentials && !fresh.has(entry)) entry.user ??= await this.#users.userOf(entry.credentials, signal);
    // A socket keeps the cookies of its upgrade, and another user may have signed in since.
    const fitsSocket =
      batch[0] === undefined || (headers.has('authorization') && batch[0].task.request.input.length <= FRAME_MAX);
    exchange.isBrief =
      !(fitsSocket && this.#socket.canSend(headers)) && operations.readers.length > 0 && !(await this.#page.takeSlot());
    signal.throwIfAborted();
    exchange.isOnSocket = fitsSocket && this.#socket.canSend(headers);
    exchange.entries = this.#mustGreet(batch, credentials) ? [] : batch.filter(({ id }) => operations.entries.has(id));
    exchange.closed = [...operations.closed];
    const frame: Omit<Frame, 'operations'> = {
      session: this.#id,
      home: this.#home,
      owner: this.#owner,
      serial: ++this.#serial,
      received: this.#received,
      isResumed: this.#cutAt !== undefined,
      hold: exchange.isBrief ? (batch.length + operations.calls.length > 0 ? POLL.hold : 0) : undefined,
      closed: exchange.closed,
      paused: operations.pause(),
    };
    const list = exchange.entries.map((entry) => operationOf(entry, fresh.has(entry) ? undefined : entry.user));
    const text = `${JSON.stringify(frame).slice(0, -1)},"operations":[${list.join()}]}`;
    this.#isDirty = false;
    this.#unconfirmed = 0;
    exchange.unsend = markSent(exchange.entries);
    this.#watch(exchange, (RECEIPT_TIMEOUT + text.length / 20) * Math.min(1 + this.#failures, 4), unanswered);
    if (exchange.isOnSocket) return this.#socket.send(text, signal);
    const result = await this.#transport.post('session', text, headers, signal);
    if (result.failure !== undefined) throw result.failure;
    if (result.events === undefined) throw unanswered();
    return result.events;
  }

  /**
   * Whether to create the session with an empty frame. A first frame that gets no response may have created one that
   * cannot be found again, which costs a stream its values. A cookie does not show whose it is, so the user is learned first.
   */
  #mustGreet(batch: readonly Entry[], { user, formerUser, headers }: Credentials): boolean {
    const has = (verb: string): boolean => batch.some(({ task }) => task.request.verb === verb);
    if (this.#home !== undefined) return false;
    if (has('ask') && (user ?? formerUser) === undefined && !headers.has('authorization')) return true;
    // Replicas that are not in one cluster lose a session with every frame.
    return !this.#wasLost && (has('stream') || (has('follow') && has('ask')));
  }

  #onMessage(exchange: Exchange, message: Message, size: number): void {
    const { receipt, isLost, isHomeUnknown, updates = [], isLast, error } = message;
    if (receipt !== undefined) this.#onReceipt(exchange, receipt);
    if (isLost) return this.#onLost(exchange, isHomeUnknown === true);
    if (exchange !== this.#link) return error && this.#onFailure(exchange, error);
    this.#watch(exchange, IDLE_MAX, lost);
    for (const update of updates) {
      if (update[0] <= this.#received) continue;
      this.#received = update[0];
      exchange.hasUpdates = true;
      this.operations.deliver(update);
    }
    if (updates.length > 0 && (this.#unconfirmed += size) > this.#window / 4) this.#onChange(true);
    if (error !== undefined) return this.#onFailure(exchange, error);
    if (!isLast) return;
    this.#retire();
    this.#failures = 0;
    const isBusy = exchange.hasUpdates || this.operations.calls.length > 0;
    if (exchange.isBrief && !this.#isDirty && !this.#mustWait) this.#wait(isBusy ? POLL.busy : POLL.quiet);
    this.#onChange(false);
  }

  #onReceipt(exchange: Exchange, { home, user, accepted, retryAfter, window, canUpgrade }: Receipt): void {
    const { operations } = this;
    const credentials = exchange.credentials as Credentials;
    if (this.#link !== undefined) this.#failures = 0;
    this.#retire();
    this.#link = exchange;
    this.#attempt = this.#cutAt = undefined;
    this.#home = home;
    this.#owner = user;
    this.#window = window;
    this.#isRejected = this.#wasLost = false;
    this.#misses = 0;
    exchange.openedAt = performance.now();
    credentials.user = user;
    for (const entry of exchange.fresh) entry.user = user;
    for (const id of exchange.closed) operations.closed.delete(id);
    for (const entry of operations.entries.values()) {
      const { task } = entry;
      entry.isAccepted = entry.mayBeAccepted = entry.id <= accepted;
      if (task instanceof PendingCall) {
        task.isSent = entry.isAccepted;
        task.lastFailure = retryAfter === undefined ? undefined : OVERLOADED;
        if (entry.isAccepted) entry.user ??= user;
      } else if (entry.isAccepted && task.hasConnected) task.report('connected');
    }
    if (retryAfter !== undefined) this.#wait(retryAfter, true);
    if (exchange.isOnSocket) {
      this.#socket.onWorking();
      this.#page.releaseSlot();
    } else if (canUpgrade && operations.readers.length > 0) this.#socket.prepare(credentials.headers);
    this.#onChange(operations.unaccepted.length > 0);
  }

  #onLost(exchange: Exchange, isHomeUnknown: boolean): void {
    exchange.unsend?.();
    // An open response shows that the session still exists, so another request may reach its replica.
    const isMiss = isHomeUnknown && this.#link !== undefined && ++this.#misses < MISSES_MAX.withSession;
    if (exchange.isOnSocket || !isMiss) this.#socket.close();
    if (isMiss) {
      stop(exchange);
      this.#attempt = undefined;
      return this.#onChange(true);
    }
    // The frame may have come from another user than the session's, whose calls have not been tried yet.
    for (const entry of exchange.fresh) entry.credentials = entry.user = undefined;
    this.operations.restart();
    this.#reset(true);
    if (this.#wasLost) this.#wait(backoff(this.#failures++));
    this.#wasLost = true;
    this.#onChange(false);
  }

  #onFailure(exchange: Exchange, failure: RequestFailure): void {
    const isLink = exchange === this.#link;
    stop(exchange);
    if (!isLink && exchange !== this.#attempt) return;
    if (isLink) {
      this.#link = undefined;
      if (performance.now() - (exchange.openedAt as number) > STABLE) this.#failures = 0;
    } else {
      this.#attempt = undefined;
      this.#isDirty = true;
      if (failure.kind !== 'outcome-unknown') exchange.unsend?.();
      // Another replica cannot find the session that this frame may have created.
      else if (this.#home === undefined) this.operations.restart();
    }
    if (exchange.isOnSocket && this.#attempt === undefined) this.#socket.close();
    if (failure.code === UNAUTHENTICATED) {
      this.#isRejected = true;
      (exchange.credentials as Credentials).isRejected = true;
    }
    if (isLink || exchange.isOnSocket || failure.isRetryable) this.#retry(failure);
    else if (failure.code === UNAUTHENTICATED && !exchange.isRenewed) this.#noteCut();
    else if (failure.code === NOT_FOUND && failure.isOwn) this.#onMiss();
    else if (failure.code === 'TROUPE_WEB_TOO_LARGE' && exchange.entries.length > 1) this.#frameMax /= 4;
    else this.#giveUp(exchange, failure);
    if (this.operations.entries.size === 0) this.operations.closed.clear();
    this.#onChange(false);
  }

  #retry(failure: RequestFailure): void {
    this.#noteCut();
    for (const entry of this.operations.entries.values()) {
      const { task } = entry;
      if (task instanceof PendingCall) task.lastFailure = failure;
      else if (task.request.verb === 'stream' && Date.now() - (this.#cutAt ?? Infinity) > this.#timeout)
        this.operations.end(entry, lost(failure.cause));
    }
    if (this.#attempt === undefined && !this.#mustWait)
      this.#wait(backoff(this.#failures++, failure), (failure.retryAfter ?? 0) > 0);
  }

  #giveUp(exchange: Exchange, failure: RequestFailure): void {
    const { operations } = this;
    const isAboutEntries = exchange.entries.length > 0 && (this.#link !== undefined || failure.kind === 'invalid');
    // A URL that has worked is not wrong. During a deployment, a proxy may answer with 404 or with a page of its own.
    const isSpared = ({ task, isAccepted }: Entry): boolean =>
      failure.code === NOT_FOUND && (isAccepted || (task as Reader).hasConnected);
    for (const entry of isAboutEntries ? exchange.entries : [...operations.entries.values()])
      if (!isSpared(entry)) operations.end(entry, failure);
    this.#isRejected = false;
    this.#retry(lost());
  }

  #onMiss(): void {
    if (++this.#misses < (this.#home === undefined ? MISSES_MAX.without : MISSES_MAX.withSession)) return;
    this.#onUnsupported(this.operations.takeAll());
  }

  #noteCut(): void {
    if (this.#link !== undefined) return;
    this.#cutAt ??= Date.now();
    for (const reader of this.operations.readers) reader.report('reconnecting');
  }

  #onPageChange(): void {
    if (!this.#page.isAway) return this.#onChange(true);
    for (const exchange of [this.#attempt, this.#link]) if (exchange) this.#onFailure(exchange, unanswered());
    this.#socket.close();
    this.#page.releaseSlot();
  }

  #watch(exchange: Exchange, delay: number, failure: () => RequestFailure): void {
    clearTimeout(exchange.timer);
    exchange.timer = setTimeout(() => this.#onFailure(exchange, failure()), delay);
  }

  /** Lets the link's response end by itself, which keeps its connection for the next request. */
  #retire(): void {
    if (this.#link !== undefined) this.#watch(this.#link, STABLE, lost);
    this.#link = undefined;
  }

  /** Starts a new session. Unless operations go to it, the client then holds no connection, timer or listener. */
  #reset(isActive = false): void {
    if (this.#attempt !== undefined) stop(this.#attempt);
    this.#retire();
    this.#id = randomId();
    this.#home = this.#owner = this.#attempt = undefined;
    this.#received = this.#unconfirmed = this.#misses = 0;
    this.operations.closed.clear();
    if (isActive) return;
    this.#wait(undefined);
    this.#socket.close();
    this.#page.releaseSlot();
    this.#page.listen(false);
    this.#cutAt = this.#firstHeaders = undefined;
    this.#isDirty = this.#isRejected = this.#wasLost = false;
    this.#failures = 0;
  }
}

const OVERLOADED: RequestFailure = {
  code: 'TROUPE_WEB_OVERLOADED',
  kind: 'overloaded',
  message: 'The gateway did not accept the call in time, because too many were sent or waiting. Send less.',
};

function stop({ controller, timer }: Exchange): void {
  clearTimeout(timer);
  controller.abort();
}

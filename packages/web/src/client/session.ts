/**
 * Keeps a client's session on the gateway in step with its operations.
 *
 * One frame is in flight at a time, until its receipt. It carries the operations that have not been accepted, so they
 * arrive in order, and its response takes over the session's updates. A session ends when the client has nothing to wait
 * for. If the gateway has lost it, the operations go to a new one.
 */

import { type Frame, HEARTBEAT, type Message, type Receipt } from '../contract.ts';
import { type Entry, headersOf, markSent, Operations, operationOf } from './operations.ts';
import type { ClientOptions } from './options.ts';
import { Page } from './page.ts';
import { PendingCall } from './pending-call.ts';
import type { Reader } from './reader.ts';
import { Socket } from './socket.ts';
import {
  backoff,
  FORBIDDEN,
  lost,
  NOT_FOUND,
  noCredentials,
  type RequestFailure,
  randomId,
  type Transport,
  UNAUTHENTICATED,
  unanswered,
} from './transport.ts';
import { areSame, type Credentials, haveSameTokens, Users } from './users.ts';

/** The inputs in one frame, in characters. A larger operation goes alone, and over HTTP. */
const FRAME_MAX = 2 ** 15;
/** These are in milliseconds. A frame without a receipt is sent again, after a time that grows with its size. */
const RECEIPT_TIMEOUT = 10_000;
/** Calls wait this long for a receipt before the client suspects a proxy of buffering. It doubles after each mistake. */
const BUFFERING_TIMEOUT = 2_000;
/** When the user changes, the former user's calls have this long to get their answers. */
const HANDOVER = 2_000;
/** A connection that delivers nothing for this long is dead, even if the socket does not notice. */
const IDLE_MAX = 2.5 * HEARTBEAT;
/** The backoff starts again after a response has lasted this long. A replaced one has as long to end. */
const STABLE = 1_000;
/** A tab without a slot keeps a response open for `hold` if it expects something, and otherwise polls. */
const POLL = { hold: 200, busy: 100, quiet: 1_000 } as const;
/** Replicas of another cluster cannot take a frame. This many in a row mean that no replica can. */
const MISSES_MAX = 12;

/** One frame and its response. */
interface Exchange {
  readonly controller: AbortController;
  /** Undefined once the response is of no use. */
  session: string | undefined;
  timer?: ReturnType<typeof setTimeout>;
  headers?: Headers;
  /** The latest headers. A call that was made earlier may have given the frame others. */
  current?: Headers;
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
  isHandingOver?: true;
  openedAt?: number;
}

export class Session {
  readonly operations: Operations = new Operations((isUrgent) => this.#onChange(isUrgent));
  readonly #transport: Transport;
  readonly #users: Users;
  readonly #socket: Socket;
  readonly #page: Page;
  readonly #timeout: number;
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
  /** Whether a response seems to arrive only when it has ended. The client then polls. */
  #isBuffered = false;
  #bufferingTimeout = BUFFERING_TIMEOUT;

  constructor(transport: Transport, options: ClientOptions, timeout: number) {
    const url = transport.urlOf('session');
    this.#transport = transport;
    this.#users = new Users(transport);
    this.#socket = new Socket(url, options, () => this.#onChange(true));
    this.#page = new Page(url, () => this.#onPageChange());
    this.#timeout = timeout;
  }

  get #hasAcceptedCalls(): boolean {
    return this.operations.calls.length > this.operations.unacceptedCalls.length;
  }

  get isIdle(): boolean {
    return this.operations.isEmpty && this.#attempt === undefined;
  }

  /** @param headers The result of the headers function when the operation was made. */
  add(task: PendingCall | Reader, headers: Headers | undefined): void {
    const isCall = task instanceof PendingCall;
    if (this.isIdle || this.#firstHeaders !== undefined) this.#firstHeaders = headers;
    this.operations.add(
      task,
      headers && isCall ? { headers, credentials: this.#users.credentialsOf(headers) } : undefined,
    );
    if (isCall && this.#page.isLeaving) this.#stopWaiting();
  }

  /** Keeps the session for operations that wait for their headers, so that they stay behind a call that was given up. */
  expect(isExpecting: boolean): void {
    this.#isExpecting = isExpecting;
    if (!isExpecting) this.#onChange(false);
  }

  #onChange(isUrgent: boolean): void {
    this.#isDirty ||= isUrgent;
    if ((isUrgent && !this.#mustWait) || (this.#link?.isHandingOver && this.#mustWait && !this.#hasAcceptedCalls))
      this.#wait(undefined);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      const { entries, closed } = this.operations;
      if (entries.size === 0 && (closed.size === 0 || this.#link === undefined))
        return this.#isExpecting ? undefined : this.#reset();
      const isDue = this.#page.isAway
        ? this.operations.unacceptedCalls.length > 0
        : this.#isDirty || this.#link === undefined;
      if (isDue && this.#attempt === undefined && this.#timer === undefined) void this.#exchange();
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
    const current = known ?? (await this.#transport.headers(exchange.isRenewed));
    signal.throwIfAborted();
    const [batch, headers, credentials] = this.#prepare(exchange, current);
    const fresh = new Set(exchange.fresh);
    // Only a first attempt with the call's own headers needs no user.
    const named = new Set(batch.filter((each) => each.madeWith && !(fresh.has(each) && isMadeWith(each, headers))));
    for (const entry of named)
      entry.user ??= await this.#users.userOf(entry.madeWith?.credentials as Credentials, signal);
    const { isLeaving } = this.#page;
    // A socket keeps the cookies of its upgrade, and another user may have signed in since.
    const fitsSocket =
      batch[0] === undefined || (headers.has('authorization') && batch[0].task.request.input.length <= FRAME_MAX);
    const canUseSocket = (): boolean => fitsSocket && !isLeaving && this.#socket.canSend(headers);
    exchange.isBrief =
      !canUseSocket() &&
      (isLeaving || this.#isBuffered || (operations.readers.length > 0 && !(await this.#page.takeSlot())));
    signal.throwIfAborted();
    exchange.isOnSocket = canUseSocket();
    const mustGreet = !isLeaving && this.#mustGreet(batch, credentials);
    exchange.entries = mustGreet ? [] : batch.filter(({ id }) => operations.entries.has(id));
    exchange.closed = [...operations.closed];
    const frame: Omit<Frame, 'operations'> = {
      session: this.#id,
      home: this.#home,
      owner: this.#owner,
      serial: ++this.#serial,
      received: this.#received,
      isResumed: this.#cutAt !== undefined,
      hold: exchange.isBrief
        ? this.#isBuffered || batch.length + operations.calls.length > 0
          ? POLL.hold
          : 0
        : undefined,
      closed: exchange.closed,
      paused: operations.pause(),
    };
    const list = exchange.entries.map((entry) => operationOf(entry, named.has(entry) ? entry.user : undefined));
    const text = `${JSON.stringify(frame).slice(0, -1)},"operations":[${list.join()}]}`;
    this.#isDirty = false;
    this.#unconfirmed = 0;
    exchange.unsend = markSent(exchange.entries);
    const upload = text.length / 20;
    this.#awaitReceipt(exchange, (RECEIPT_TIMEOUT + upload) * Math.min(1 + this.#failures, 4), upload);
    if (exchange.isOnSocket) return this.#socket.send(text, signal);
    const result = await this.#transport.post('session', text, headers, signal);
    if (result.failure !== undefined) throw result.failure;
    if (result.events === undefined) throw unanswered();
    return result.events;
  }

  /** Chooses the entries of a frame and its headers, and notes the user of the calls that it speaks for. */
  #prepare(exchange: Exchange, current: Headers): [Entry[], Headers, Credentials] {
    const latest = this.#users.credentialsOf(current);
    const [batch, headers] = this.operations.batch(this.#frameMax, current);
    const calls = this.operations.unacceptedCalls;
    for (const entry of calls) {
      const own = (entry.madeWith ??= { headers: current, credentials: latest });
      if (entry.isTried) continue;
      entry.user = this.#users.recall(own.headers) ?? own.credentials.user;
      if ((entry.isTried = haveSameTokens(own.headers, headers))) exchange.fresh.push(entry);
    }
    const credentials = haveSameTokens(headers, current) ? latest : (calls[0]?.madeWith?.credentials as Credentials);
    Object.assign(exchange, { headers, current, credentials });
    return [batch, headers, credentials];
  }

  /** A proxy that buffers responses holds the receipt back for as long as a stream or a slow call is open. */
  #awaitReceipt(exchange: Exchange, timeLeft: number, upload: number): void {
    const delay = Math.min(this.#bufferingTimeout + upload, timeLeft);
    clearTimeout(exchange.timer);
    exchange.timer = setTimeout(() => {
      const isSuspect = !exchange.isBrief && !exchange.isOnSocket && this.#link === undefined;
      const isRepeatable =
        this.#home !== undefined || exchange.entries.every(({ task }) => task.request.verb === 'follow');
      if (delay < timeLeft && !(isSuspect && isRepeatable && this.operations.calls.length > 0))
        return this.#awaitReceipt(exchange, timeLeft - delay, 0);
      this.#isBuffered ||= isSuspect;
      this.#onFailure(exchange, unanswered());
    }, delay);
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
    if (this.#isBuffered && !exchange.isOnSocket && performance.now() - (exchange.openedAt as number) > POLL.hold / 2) {
      this.#isBuffered = false;
      this.#bufferingTimeout *= 2;
    }
    this.#retire();
    this.#failures = 0;
    const isBusy = exchange.hasUpdates || this.operations.calls.length > 0;
    if (exchange.isBrief && !this.#isDirty && !this.#mustWait) this.#wait(isBusy ? POLL.busy : POLL.quiet);
    this.#onChange(false);
  }

  #onReceipt(exchange: Exchange, { home, user, accepted, retryAfter, window, canUpgrade }: Receipt): void {
    const { operations } = this;
    const { credentials, headers } = exchange as Required<Exchange>;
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
    Object.assign(credentials, { user, isRejected: false });
    this.#users.remember(headers, user);
    for (const entry of exchange.fresh) if ((entry.isTried = isMadeWith(entry, headers))) entry.user = user;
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
    } else if (canUpgrade && operations.readers.length > 0) this.#socket.prepare(headers);
    this.#onChange(operations.unaccepted.length > 0);
  }

  #onLost(exchange: Exchange, isHomeUnknown: boolean): void {
    exchange.unsend?.();
    const link = this.#link;
    // The frame may have come from another user than the session's, whose calls have not been tried yet.
    for (const entry of exchange.fresh) entry.isTried = false;
    // An open response shows that the session still exists, so another request may reach its replica.
    const isMiss = isHomeUnknown && link !== undefined && ++this.#misses < MISSES_MAX;
    const isHandover = !isHomeUnknown && link !== undefined && !link.isHandingOver && this.#hasAcceptedCalls;
    if (exchange.isOnSocket || !(isMiss || isHandover)) this.#socket.close();
    if (isHandover) {
      link.isHandingOver = true;
      this.#wait(HANDOVER, true);
    }
    if (isMiss || isHandover) {
      stop(exchange);
      this.#attempt = undefined;
      return this.#onChange(true);
    }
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
    const isOutdated = exchange.headers !== exchange.current;
    // A guard may forbid the second use of a nonce.
    const isReplay = isOutdated && exchange.entries.some(({ mayBeAccepted, task }) => mayBeAccepted || task.isRepeat);
    const isRejected = failure.code === UNAUTHENTICATED || (isReplay && failure.code === FORBIDDEN);
    if (isRejected) this.#onRejected(exchange as Required<Exchange>, isLink);
    if (isLink || exchange.isOnSocket || failure.isRetryable) this.#retry(failure);
    else if (isRejected && (isOutdated || !exchange.isRenewed)) this.#noteCut();
    else if (failure.code === 'TROUPE_WEB_TOO_LARGE' && exchange.entries.length > 1) this.#frameMax /= 4;
    else this.#giveUp(exchange, failure);
    if (this.operations.entries.size === 0) this.operations.closed.clear();
    this.#onChange(false);
  }

  #onRejected({ headers, current, credentials, isRenewed }: Required<Exchange>, isLink: boolean): void {
    for (const entry of isLink ? [] : this.operations.unacceptedCalls)
      if (areSame(headersOf(entry, current), headers)) entry.rejections++;
    // Headers that have been replaced since need no further renewal.
    this.#isRejected = headers === current || (!isRenewed && haveSameTokens(headers, current));
    credentials.isRejected = true;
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
    const isAboutEntries =
      exchange.entries.length > 0 &&
      (this.#link !== undefined || failure.kind === 'invalid' || exchange.headers !== exchange.current);
    // A URL that has worked is not wrong. During a deployment, a proxy may answer with 404 or with a page of its own.
    const isSpared = ({ task, isAccepted }: Entry): boolean =>
      failure.code === NOT_FOUND && (isAccepted || (task as Reader).hasConnected);
    for (const entry of isAboutEntries ? exchange.entries : [...operations.entries.values()])
      if (!isSpared(entry)) operations.end(entry, failure);
    this.#isRejected = false;
    this.#retry(lost());
  }

  #noteCut(): void {
    if (this.#link !== undefined) return;
    this.#cutAt ??= Date.now();
    for (const reader of this.operations.readers) reader.report('reconnecting');
  }

  #onPageChange(): void {
    if (!this.#page.isAway) return this.#onChange(true);
    if (this.#link !== undefined) this.#onFailure(this.#link, unanswered());
    this.#stopWaiting();
    this.#socket.close();
    this.#page.releaseSlot();
  }

  /** Lets a page that is leaving send its calls now. A request with calls is not aborted, so that `keepalive` applies. */
  #stopWaiting(): void {
    const attempt = this.#attempt;
    if (attempt?.entries.some(({ task }) => task instanceof PendingCall)) attempt.session = undefined;
    if (attempt !== undefined) this.#onFailure(attempt, unanswered());
    this.#wait(undefined);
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

const isMadeWith = ({ madeWith }: Entry, headers: Headers): boolean =>
  madeWith !== undefined && areSame(madeWith.headers, headers);

function stop({ controller, timer, session }: Exchange): void {
  clearTimeout(timer);
  if (session !== undefined) controller.abort();
}

/**
 * One client's calls and streams, on the gateway that received its first frame. It outlasts connections: any gateway
 * can attach a link to it. That gateway also authorizes the operations, because only it has the request's user.
 */

import { isDeepStrictEqual } from 'node:util';
import { threshold } from '@troupe/protocol/internal';
import type { ClientHost } from '@troupe/service-kit';
import { type Failure, type Frame, HEARTBEAT, type Item, type Operation } from '../contract.ts';
import { gap, notFound, stopping, unauthenticated, webError } from '../errors.ts';
import type { Admitted, CallRoute, RouteTable, StreamRoute } from '../routes/route.ts';
import type { Calls } from '../server/calls.ts';
import { failureOf } from '../server/failures.ts';
import type { Limits } from '../server/options.ts';
import type { Quotas } from '../server/quotas.ts';
import { readSource, serialize } from '../server/source.ts';
import { type Call, Lane } from './lane.ts';
import { type Batch, Outbox, WINDOW } from './outbox.ts';

/** How long a session waits for its client to come back, in milliseconds. */
const LINGER = 60_000;
/** When a client sends again what a limit has kept out, at the earliest, in milliseconds. */
const RETRY_AFTER_MIN = threshold('web.session.retryAfterMin', 100, [50]);
const MUST_CONFIRM = { mustConfirm: true } as const;

/** The parts of a gateway that its sessions share. */
export interface Surroundings {
  readonly host: ClientHost;
  readonly table: RouteTable;
  readonly limits: Limits;
  readonly calls: Calls;
  readonly quotas: Quotas;
}

/** The result of an operation's checks. */
export type Admission =
  | {
      readonly action: string | undefined;
      readonly payload: unknown;
      readonly expiresAt: number;
      readonly failure?: undefined;
    }
  | { readonly failure: Failure };

export interface Attached {
  readonly link: number;
  readonly accepted: number;
  readonly retryAfter: number | undefined;
  readonly window: number;
  /** The operations that wait for an `Admission`. */
  readonly unchecked: readonly Operation<string>[];
}

interface Entry {
  operation: Operation<string>;
  readonly controller: AbortController;
  /** Resolves with the payload, unless the entry ends first. */
  readonly admitted: PromiseWithResolvers<readonly [unknown] | undefined>;
  payload: readonly [unknown] | undefined;
  /** When its admission was asked for. A stream delivers nothing until that is given. */
  uncheckedSince: number | undefined;
  cancelExpiry: (() => void) | undefined;
  release: (() => void) | undefined;
  /** Set if a repeat of the call would run again. Resolves when the client will not repeat it. */
  confirmed: Promise<void> | undefined;
}

export class Session {
  readonly userId: string;
  readonly #surroundings: Surroundings;
  readonly #onEnd: () => void;
  readonly #entries = new Map<number, Entry>();
  readonly #lanes = new Map<string, Lane>();
  /** The answers that later operations wait for the client to confirm, by the id of the call, oldest first. */
  readonly #unconfirmed = new Map<number, { readonly serial: number; readonly resolve: () => void }>();
  readonly outbox: Outbox = new Outbox(() => this.isIdle);
  #paused: ReadonlySet<number> = new Set();
  #serial = 0;
  #accepted = 0;
  #usedAt = 0;
  #isClosing = false;
  /** Resolved when a waiting stream may be able to continue. */
  #changed: PromiseWithResolvers<void> | undefined = undefined;
  #cancelTick: () => void;
  #cancelHold: (() => void) | undefined = undefined;

  constructor(surroundings: Surroundings, userId: string, onEnd: () => void) {
    this.#surroundings = surroundings;
    this.userId = userId;
    this.#onEnd = onEnd;
    this.#cancelTick = surroundings.host.after(HEARTBEAT, () => this.#tick());
  }

  get isIdle(): boolean {
    return this.#entries.size === 0;
  }

  /** Returns undefined if the frame is late, or the session cannot continue from it. */
  attach(frame: Frame<string>): Attached | undefined {
    const { host } = this.#surroundings;
    const { outbox } = this;
    if (this.#isClosing || frame.serial < this.#serial || !outbox.canContinue(frame.received)) return undefined;
    const now = (this.#usedAt = host.now());
    // A browser or a proxy may send the same frame again.
    this.#serial = frame.serial;
    outbox.attach(frame.received);
    this.#cancelHold?.();
    this.#cancelHold = frame.hold === undefined ? undefined : host.after(frame.hold, () => outbox.end());
    this.#paused = new Set(frame.paused);
    for (const id of frame.closed) this.#abort(this.#entries.get(id));
    this.#confirm(frame.received, frame.closed);
    let retryAfter: number | undefined;
    for (const operation of frame.operations)
      if (operation.id <= this.#accepted) this.#onResent(operation);
      else if ((retryAfter = this.#accept(operation)) !== undefined) break;
    const unchecked: Operation<string>[] = [];
    for (const entry of this.#entries.values()) {
      const isOpenStream = entry.operation.verb !== 'ask' && entry.payload !== undefined;
      if (frame.isResumed && (isOpenStream || entry.uncheckedSince !== undefined)) this.#suspend(entry);
      if (!this.#isOverdue(entry, now)) continue;
      entry.uncheckedSince = now;
      unchecked.push(entry.operation);
    }
    this.#wakeStreams();
    return { link: outbox.link, accepted: this.#accepted, retryAfter, window: WINDOW.value, unchecked };
  }

  admit(id: number, admission: Admission): void {
    const entry = this.#entries.get(id);
    // A check that began before the stream was revoked does not count.
    if (entry?.uncheckedSince === undefined || entry.uncheckedSince === -Infinity) return;
    if (admission.failure !== undefined) return this.#finish(entry, { error: admission.failure });
    const { action, payload, expiresAt } = admission;
    const { host, table } = this.#surroundings;
    if (action !== table.get(entry.operation.group)?.get(entry.operation.name)?.action)
      return this.#finish(entry, { error: this.#failure(notFound()) });
    // The payload can depend on the user's credentials. The client opens the stream again with the new one.
    if (entry.payload !== undefined && !isDeepStrictEqual(entry.payload[0], payload))
      return this.#finish(entry, { error: this.#failure(lost()) });
    entry.uncheckedSince = undefined;
    entry.admitted.resolve((entry.payload = [payload]));
    if (entry.operation.verb !== 'ask' && expiresAt !== Infinity)
      entry.cancelExpiry = host.after(Math.max(0, expiresAt - host.wall()), () => this.revoke());
    this.#wakeStreams();
  }

  read(link: number, deliver: (batch: Batch) => void): void {
    this.#usedAt = this.#surroundings.host.now();
    this.outbox.read(link, deliver);
  }

  /** Holds the streams until the client has come back with credentials that allow them. */
  revoke(): void {
    const streams = [...this.#entries.values()].filter(({ operation }) => operation.verb !== 'ask');
    for (const entry of streams) this.#suspend(entry);
    if (streams.length > 0) this.outbox.end(this.#failure(unauthenticated()));
  }

  /** Ends the streams, and starts no further attempt. The link ends when the calls in flight have their answers. */
  close(): void {
    this.#isClosing = true;
    this.#cancelTick();
    this.#cancelHold?.();
    for (const entry of this.#entries.values()) this.#abort(entry);
    this.#confirm(Infinity, []);
    if (this.isIdle) this.outbox.end(this.#failure(stopping()));
    this.#onEnd();
  }

  /**
   * A client without a receipt may have tried another replica in between. Its later calls may have run there before a
   * live stream opened here.
   */
  #onResent({ id, isRepeat }: Operation<string>): void {
    const { host, table } = this.#surroundings;
    const entry = this.#entries.get(id);
    if (entry === undefined || !isRepeat || !host.defaults.get('gatewayReportsGaps')) return;
    const route = table.get(entry.operation.group)?.get(entry.operation.name);
    if (route?.verb !== 'ask' && route?.isLive) this.#finish(entry, { error: this.#failure(gap()) });
  }

  /** Returns the time to wait if a limit keeps the operation out. */
  #accept(operation: Operation<string>): number | undefined {
    const { quotas, limits } = this.#surroundings;
    const reservation = quotas.waiting.reserve(this.userId);
    const isCall = operation.verb === 'ask';
    const fits = this.outbox.size < limits.waitingBytesPerUser && reservation.tryGrowTo(operation.input.length);
    const wait = fits ? quotas.rate.take(this.userId) : RETRY_AFTER_MIN.value;
    if (wait > 0) {
      reservation.release();
      return Math.max(wait, RETRY_AFTER_MIN.value);
    }
    const entry: Entry = {
      operation,
      controller: new AbortController(),
      admitted: Promise.withResolvers(),
      payload: undefined,
      uncheckedSince: -Infinity,
      cancelExpiry: undefined,
      release: reservation.release,
      confirmed: undefined,
    };
    this.#entries.set((this.#accepted = operation.id), entry);
    if (!isCall) void entry.admitted.promise.then(reservation.release);
    void this.#run(entry);
    return undefined;
  }

  async #run(entry: Entry): Promise<void> {
    const { host, table, quotas } = this.#surroundings;
    const { verb, group, name, key, timeout = 0 } = entry.operation;
    const deadline = host.now() + timeout;
    const route = table.get(group)?.get(name);
    const laneKey = `${route?.target}\n${key}`;
    const lane = this.#lanes.get(laneKey) ?? new Lane(host);
    this.#lanes.set(laneKey, lane);
    lane.size++;
    try {
      if (route === undefined || route.verb !== verb) throw notFound();
      if (verb !== 'ask') entry.release = quotas.streams.take(this.userId);
      await lane.run(async (onSent) => {
        const payload = await entry.admitted.promise;
        const admitted = { user: { id: this.userId }, key, name, payload: payload?.[0] };
        if (payload === undefined || entry.controller.signal.aborted) this.#finish(entry, undefined);
        else if (route.verb === 'ask') await this.#call(entry, lane, route, admitted, deadline, onSent);
        else this.#finish(entry, await this.#stream(entry, route, admitted, onSent));
        onSent(entry.confirmed);
      });
    } catch (error) {
      this.#finish(entry, { error: this.#failure(error, `${group}.${name}`) });
    } finally {
      void this.#leave(laneKey, lane, entry.confirmed);
    }
  }

  /** Waits without the entry, whose input no longer counts towards the budget. */
  async #leave(laneKey: string, lane: Lane, confirmed: Promise<void> | undefined): Promise<void> {
    if (confirmed !== undefined) await confirmed;
    if (--lane.size === 0) this.#lanes.delete(laneKey);
  }

  #call(
    entry: Entry,
    lane: Lane,
    route: CallRoute,
    admitted: Admitted,
    deadline: number,
    onSent: () => void,
  ): Promise<void> {
    const { calls, limits } = this.#surroundings;
    const { operation } = entry;
    const { signal } = entry.controller;
    const requestId = calls.idOf(route, operation.group, admitted, operation);
    const label = `${operation.group}.${operation.name}`;
    const onAnswer: Call['onAnswer'] = (answer) => {
      this.#finish(entry, answer);
      return entry.confirmed;
    };
    return lane.call({
      route,
      label,
      admitted,
      requestId,
      timeout: limits.callTimeout,
      deadline,
      signal,
      onSent,
      onAnswer,
    });
  }

  async #stream(entry: Entry, route: StreamRoute, admitted: Admitted, onSent: () => void): Promise<Item | undefined> {
    const { host, limits } = this.#surroundings;
    const { id, cursor, isRepeat } = entry.operation;
    const { signal } = entry.controller;
    const reportsGaps = host.defaults.get('gatewayReportsGaps');
    if (isRepeat && route.isLive && (reportsGaps || route.verb === 'stream')) throw reportsGaps ? gap() : lost();
    const mustWait = (): boolean =>
      !signal.aborted && (this.outbox.isFull || entry.uncheckedSince !== undefined || this.#paused.has(id));
    const pushLater = async (text: string): Promise<void> => {
      while (mustWait()) await (this.#changed ??= Promise.withResolvers()).promise;
      if (!signal.aborted) this.outbox.push(id, text);
    };
    let [isOpen, isOvertaken] = [false, false];
    // A source that cannot be opened must not block the calls to its key permanently.
    const cancelTimer = host.after(limits.callTimeout, () => {
      isOvertaken = true;
      onSent();
    });
    await readSource(host, route, admitted, {
      signal,
      cursor,
      reportsGaps,
      push: (_item, { text }) => {
        if (!isOpen) {
          if (isOvertaken && route.isLive && reportsGaps) throw gap();
          isOpen = true;
          cancelTimer();
          onSent();
        }
        return mustWait() ? pushLater(text) : void this.outbox.push(id, text);
      },
    }).finally(cancelTimer);
    return signal.aborted ? undefined : { isDone: true };
  }

  /** Ends an entry, with its last update if it has one. */
  #finish(entry: Entry, last: Item | undefined): void {
    const { id, verb, group, name } = entry.operation;
    if (!this.#entries.delete(id)) return;
    const flags =
      verb === 'ask' && last?.error !== undefined && !entry.controller.signal.aborted ? MUST_CONFIRM : undefined;
    try {
      if (last !== undefined) this.outbox.push(id, serialize({ ...last, ...flags }).text);
    } catch (error) {
      this.outbox.push(id, serialize({ error: this.#failure(error, `${group}.${name}`), ...flags }).text);
    }
    if (flags !== undefined)
      entry.confirmed = new Promise((resolve) =>
        this.#unconfirmed.set(id, { serial: this.outbox.lastSerial, resolve }),
      );
    entry.release?.();
    // The entry may still wait in its lane, outside the budget.
    entry.operation = { ...entry.operation, input: '' };
    entry.cancelExpiry?.();
    entry.admitted.resolve(undefined);
    if (verb !== 'ask') {
      entry.controller.abort();
      this.#wakeStreams();
    }
    if (this.isIdle && this.#isClosing) this.outbox.end(this.#failure(stopping()));
    else if (this.isIdle) this.outbox.wake();
  }

  /** The client repeats neither a call whose answer it has received, nor one that it has closed. */
  #confirm(received: number, closed: readonly number[]): void {
    for (const id of closed) this.#unconfirmed.get(id)?.resolve();
    for (const [id, { serial, resolve }] of this.#unconfirmed) {
      if (serial > received) break;
      this.#unconfirmed.delete(id);
      resolve();
    }
  }

  /** A call that may be in flight stays until its attempt has ended. */
  #abort(entry: Entry | undefined): void {
    entry?.controller.abort();
    if (entry !== undefined && (entry.operation.verb !== 'ask' || entry.payload === undefined))
      this.#finish(entry, undefined);
  }

  #suspend(entry: Entry): void {
    entry.cancelExpiry?.();
    entry.uncheckedSince = -Infinity;
  }

  #isOverdue({ uncheckedSince = Infinity }: Entry, now: number): boolean {
    return now - uncheckedSince > 2 * this.#surroundings.limits.callTimeout;
  }

  #tick(): void {
    const { host } = this.#surroundings;
    const now = host.now();
    if (now - this.#usedAt >= LINGER) return this.close();
    this.#cancelTick = host.after(HEARTBEAT, () => this.#tick());
    // The gateway that was checking an operation may be gone. The client's next frame has it checked again.
    if (this.#entries.values().some((entry) => this.#isOverdue(entry, now))) this.outbox.end(this.#failure(lost()));
    this.outbox.wake();
  }

  #wakeStreams(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }

  #failure(error: unknown, route = 'session'): Failure {
    return failureOf(error, this.#surroundings.host.log, route);
  }
}

const lost = (): Error => webError('TROUPE_WEB_UNAVAILABLE', 'The stream lost its connection. Open it again.');

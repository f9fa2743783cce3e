/**
 * Measures one node during the extra round of `--explain`. It uses the kernel's hook for telemetry, and passes every
 * call on to the telemetry of a benchmark that has its own.
 *
 * A sampled message carries the time of its send in its context, so its wait includes the time in the ring between two threads.
 * The handlers of a composed protocol run inside its member's steps, and report through `handlerTiming`.
 */

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import {
  defineActor,
  type Handling,
  type InterceptedMessage,
  type Interceptor,
  type MessageContext,
} from '@troupe/actors';
import type { BareKernel, Cell } from '@troupe/actors/host';
import { type HandlerTimer, handlerTiming } from '@troupe/protocol/internal';
import {
  type ActorCalls,
  addRunning,
  count,
  type HandlerCalls,
  type NodeReading,
  noCalls,
  type StoreSyncs,
  timeOf,
} from './node-reading.ts';

const SENT_AT = 'troupe.bench.sent';
/** The channels of `traceSync` in `@troupe/storage`. */
const SYNC_START = 'tracing:troupe.storage.sync:start';
const SYNC_END = 'tracing:troupe.storage.sync:asyncStart';
/** A context slows a message down, so after this many only one in `STAMP_PERIOD` gets one. A prime fits no pattern of calls. */
const STAMPED_FIRST = 1_000;
const STAMP_PERIOD = 17;
/** The actors that are counted one by one. A busy actor is rarely among the later ones. */
const ACTORS_MAX = 100_000;
/** The busiest actors that a node reports. */
const ACTORS_REPORTED = 20;

interface ActorRecord extends ActorCalls {
  /** The calls that are awaiting, and since when there has been one. */
  open: number;
  openSince: number;
  /** The calls whose handler has finished without a reply, and since when they have paused the actor. */
  pending: number;
  pausedSince: number | undefined;
}

/** A handler of a composed protocol that is running. */
interface ComposedCall {
  readonly handler: string;
  readonly isResumed: boolean;
  readonly start: number;
  /** The value of `#nested` before it. */
  readonly outer: number;
}

class NodeObserver implements Interceptor, HandlerTimer {
  readonly #kernel: BareKernel;
  readonly #inner: Interceptor | undefined;
  readonly #handlers = new Map<Cell['type'], HandlerCalls[]>();
  readonly #composed = new Map<Cell['type'], Map<string, HandlerCalls>>();
  readonly #running: ComposedCall[] = [];
  /** An entity or a consumer has a new stand-in for a cell in each call, so its key is its name. */
  readonly #actors = new Map<Cell | string, ActorRecord>();
  readonly #stores = new Map<string, StoreSyncs>();
  /** The start time of each sync in progress. */
  readonly #syncs = new WeakMap<object, number>();
  readonly #startedAt: number;
  readonly #utilization = performance.eventLoopUtilization();
  readonly #cpu = process.threadCpuUsage();
  /** The time of the handlers that have run inside the current one. An entity's handler runs inside its host's. */
  #nested = 0;
  #sent = 0;

  constructor(kernel: BareKernel) {
    this.#kernel = kernel;
    this.#inner = kernel.current.interceptor;
    this.#startedAt = this.#now();
    kernel.current.interceptor = this;
    handlerTiming.timer = this;
    subscribe(SYNC_START, this.#onSyncStart);
    subscribe(SYNC_END, this.#onSyncEnd);
  }

  finish(): NodeReading {
    const { current, name } = this.#kernel;
    if (current.interceptor === this) current.interceptor = this.#inner;
    handlerTiming.timer = undefined;
    unsubscribe(SYNC_START, this.#onSyncStart);
    unsubscribe(SYNC_END, this.#onSyncEnd);
    const now = this.#now();
    const { user, system } = process.threadCpuUsage(this.#cpu);
    const { active } = performance.eventLoopUtilization(this.#utilization);
    const actors = Array.from(this.#actors.values(), ({ open, openSince, pending, pausedSince, ...actor }) => ({
      ...actor,
      awaiting: actor.awaiting + (open > 0 ? now - openSince : 0),
      paused: (actor.paused ?? 0) + now - (pausedSince ?? now),
    }));
    return {
      node: name,
      elapsed: now - this.#startedAt,
      active,
      cpu: (user + system) / 1_000,
      actorCount: actors.length,
      handlers: [...this.#handlers.values(), ...this.#composed.values().map((each) => [...each.values()])].flat(),
      actors: actors.sort((a, b) => timeOf(b) + b.paused - timeOf(a) - a.paused).slice(0, ACTORS_REPORTED),
      stores: [...this.#stores.values()],
    };
  }

  capture(): MessageContext | undefined {
    const context = this.#inner?.capture();
    if (++this.#sent > STAMPED_FIRST && this.#sent % STAMP_PERIOD !== 0) return context;
    return { ...context, [SENT_AT]: this.#now().toFixed(3) };
  }

  resume<R>(context: MessageContext, step: () => R): R {
    const own = this.#inner && withoutStamp(context);
    return own === undefined ? step() : (this.#inner as Interceptor).resume(own, step);
  }

  begin(message: InterceptedMessage): Handling | undefined {
    const { cell, kind, context } = message;
    const inner = this.#inner?.begin({ ...message, context: withoutStamp(context) });
    if (cell.type.name === AGENT) return inner;
    const handler = this.#handlerOf(cell, kind);
    const actor = this.#actorOf(cell);
    const sentAt = context?.[SENT_AT];
    let awaitingSince: number | undefined;
    let isPending = false;
    let hasEnded = false;
    /** `end` follows immediately, unless the handler has returned `ctx.later`. */
    const onFinished = (now: number): void => {
      if (hasEnded || isPending) return;
      isPending = true;
      if (++actor.pending >= (cell.mailbox?.capacity ?? Infinity)) actor.pausedSince ??= now;
    };
    const stopAwaiting = (): void => {
      if (awaitingSince === undefined) return;
      const now = this.#now();
      onFinished(now);
      handler.awaiting += now - awaitingSince;
      if (--actor.open === 0) actor.awaiting += now - actor.openSince;
      awaitingSince = undefined;
    };
    const run = <R>(body: () => R): R => {
      const outer = this.#nested;
      const start = this.#now();
      this.#nested = 0;
      let result: R | undefined;
      try {
        return (result = inner === undefined ? body() : inner.run(body));
      } finally {
        const end = this.#now();
        const waited = sentAt === undefined ? undefined : Math.max(0, start - Number(sentAt));
        count(handler, end - start - this.#nested, waited);
        count(actor, end - start - this.#nested, waited);
        this.#nested = outer + end - start;
        if (typeof (result as PromiseLike<unknown> | undefined)?.then === 'function') {
          awaitingSince = end;
          if (actor.open++ === 0) actor.openSince = end;
          // With `ctx.later`, the actor is free again before `end` is called.
          if (result instanceof Promise) result.then(stopAwaiting, stopAwaiting);
        } else onFinished(end);
      }
    };
    return {
      run,
      end: (hasFailed, error) => {
        hasEnded = true;
        stopAwaiting();
        if (isPending) this.#onReply(actor, cell);
        isPending = false;
        inner?.end(hasFailed, error);
      },
    };
  }

  enter(handler: string, isResumed = false): void {
    this.#running.push({ handler, isResumed, start: this.#now(), outer: this.#nested });
    this.#nested = 0;
  }

  exit(): void {
    const { handler, isResumed, start, outer } = this.#running.pop() as ComposedCall;
    const elapsed = this.#now() - start;
    const running = elapsed - this.#nested;
    this.#nested = outer + elapsed;
    const cell = this.#kernel.current.cell();
    if (cell === undefined) return;
    const calls = this.#composed
      .getOrInsertComputed(cell.type, () => new Map())
      .getOrInsertComputed(handler, () => ({ definition: cell.type.name, handler, isComposed: true, ...noCalls() }));
    if (!isResumed) calls.calls++;
    addRunning(calls, running);
    addRunning(this.#actorOf(cell), running);
  }

  #onReply(actor: ActorRecord, { mailbox }: Cell): void {
    actor.pending--;
    if (actor.pausedSince === undefined || actor.pending >= mailbox.capacity) return;
    actor.paused = (actor.paused ?? 0) + this.#now() - actor.pausedSince;
    actor.pausedSince = undefined;
  }

  readonly #onSyncStart = (sync: unknown): void => void this.#syncs.set(sync as object, this.#now());

  readonly #onSyncEnd = (sync: unknown): void => {
    const { path } = sync as StoreSyncs;
    const store = this.#stores.getOrInsertComputed(path, () => ({ path, syncs: 0, milliseconds: 0 }));
    store.syncs++;
    store.milliseconds += this.#now() - (this.#syncs.get(sync as object) ?? this.#startedAt);
  };

  #handlerOf({ type }: Cell, kind: number): HandlerCalls {
    const handlers = this.#handlers.getOrInsertComputed(type, () => []);
    return (handlers[kind] ??= { definition: type.name, handler: type.handlerName(kind), ...noCalls() });
  }

  #actorOf(cell: Cell): ActorRecord {
    const key = 'ref' in cell ? cell : String(cell);
    let actor = this.#actors.get(key);
    if (actor !== undefined) return actor;
    const identity = {
      actor: String(cell),
      definition: cell.type.name,
      ...(cell.type.core && { isMember: true as const }),
    };
    actor = { ...identity, ...noCalls(), open: 0, openSince: 0, pending: 0, pausedSince: undefined };
    if (this.#actors.size < ACTORS_MAX) this.#actors.set(key, actor);
    return actor;
  }

  #now(): number {
    return this.#kernel.host.clock.now();
  }
}

function withoutStamp(context: MessageContext | undefined): MessageContext | undefined {
  const { [SENT_AT]: _, ...rest } = context ?? {};
  return Object.keys(rest).length === 0 ? undefined : rest;
}

const AGENT = 'TroupeBenchAgent';
/** An observer is not data, so it is kept out of the state, which a benchmark may take a snapshot of. */
const observers = new WeakMap<object, NodeObserver>();

/** Starts and finishes the measurement of its node. */
export const Agent = defineActor(import.meta, AGENT, {
  init: (_?: undefined) => ({}),
  on: {
    start: (_state, _: void, ctx): void => void observers.set(ctx.self, new NodeObserver(ctx.cell.kernel)),
    finish: (_state, _: void, ctx): NodeReading | undefined => observers.get(ctx.self)?.finish(),
  },
});

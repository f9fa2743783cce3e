/**
 * Measures one node during the extra round of `--explain`. It uses the kernel's hook for telemetry, and passes every
 * call on to the telemetry of a benchmark that has its own.
 *
 * A sampled message carries the time of its send in its context, so its wait includes the time in the ring between two threads.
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

/** The calls of one handler or one actor. Times are sums in milliseconds. */
export interface Calls {
  calls: number;
  /** Until the handlers returned or reached their first `await`, without the handlers that ran inside them. */
  running: number;
  /** From the first `await` to the end. For an actor, overlapping calls count once. */
  awaiting: number;
  /** The longest `running` of one call. */
  longest: number;
  /** From the send to the start of the handler, for the `stamped` calls whose message had a send time. */
  waited: number;
  stamped: number;
}

export interface HandlerCalls extends Calls {
  readonly definition: string;
  readonly handler: string;
}

export interface ActorCalls extends Calls {
  readonly actor: string;
  readonly definition: string;
}

export interface StoreSyncs {
  readonly path: string;
  syncs: number;
  milliseconds: number;
}

/** What a node has measured. Times are in milliseconds. */
export interface NodeReading {
  readonly node: string;
  readonly elapsed: number;
  /** The time in which the event loop was not waiting. */
  readonly active: number;
  readonly cpu: number;
  /** The number of actors that handled a message. */
  readonly actorCount: number;
  readonly handlers: readonly HandlerCalls[];
  readonly actors: readonly ActorCalls[];
  readonly stores: readonly StoreSyncs[];
}

interface ActorRecord extends ActorCalls {
  /** The calls that are awaiting, and since when there has been one. */
  open: number;
  openSince: number;
}

export const noCalls = (): Calls => ({ calls: 0, running: 0, awaiting: 0, longest: 0, waited: 0, stamped: 0 });

export const timeOf = ({ running, awaiting }: Calls): number => running + awaiting;

class NodeObserver implements Interceptor {
  readonly #kernel: BareKernel;
  readonly #inner: Interceptor | undefined;
  readonly #handlers = new Map<Cell['type'], HandlerCalls[]>();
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
    subscribe(SYNC_START, this.#onSyncStart);
    subscribe(SYNC_END, this.#onSyncEnd);
  }

  finish(): NodeReading {
    const { current, name } = this.#kernel;
    if (current.interceptor === this) current.interceptor = this.#inner;
    unsubscribe(SYNC_START, this.#onSyncStart);
    unsubscribe(SYNC_END, this.#onSyncEnd);
    const now = this.#now();
    const { user, system } = process.threadCpuUsage(this.#cpu);
    const { active } = performance.eventLoopUtilization(this.#utilization);
    const actors = Array.from(this.#actors.values(), ({ open, openSince, ...actor }) => ({
      ...actor,
      awaiting: actor.awaiting + (open > 0 ? now - openSince : 0),
    }));
    return {
      node: name,
      elapsed: now - this.#startedAt,
      active,
      cpu: (user + system) / 1_000,
      actorCount: actors.length,
      handlers: [...this.#handlers.values()].flat(),
      actors: actors.sort((a, b) => timeOf(b) - timeOf(a)).slice(0, ACTORS_REPORTED),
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
    const stopAwaiting = (): void => {
      if (awaitingSince === undefined) return;
      const now = this.#now();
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
        }
      }
    };
    return {
      run,
      end(hasFailed, error) {
        stopAwaiting();
        inner?.end(hasFailed, error);
      },
    };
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
    actor = { actor: String(cell), definition: cell.type.name, ...noCalls(), open: 0, openSince: 0 };
    if (this.#actors.size < ACTORS_MAX) this.#actors.set(key, actor);
    return actor;
  }

  #now(): number {
    return this.#kernel.host.clock.now();
  }
}

function count(calls: Calls, running: number, waited: number | undefined): void {
  calls.calls++;
  calls.running += running;
  calls.longest = Math.max(calls.longest, running);
  if (waited === undefined) return;
  calls.waited += waited;
  calls.stamped++;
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

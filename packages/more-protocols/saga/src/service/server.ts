/** Answers the handles' calls during one epoch. Callers only ever see durable state. */
import { type ErrorCode, TroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import {
  encodeWrite,
  isFinished,
  type SagaEvent,
  type SagaRecord,
  type SagaRequest,
  type SagaStatus,
} from '../index.ts';
import { AwaitedOutcomes } from './awaited.ts';
import type { CopyPage } from './backup.ts';
import { EpochHost, type SessionSetup } from './epoch-host.ts';
import { EventHistory, type SagaMetrics } from './metrics.ts';
import { firstPage } from './page.ts';
import { StatusIndex } from './status-index.ts';
import { holdSameValue } from './values.ts';

/** A position in the events of an orchestrator. */
export interface EventCursor {
  readonly epoch: number;
  readonly seen: number;
}

/** When a call that may have arrived before was first sent: the caller's wall-clock time, and the milliseconds since. */
export interface FirstSent {
  readonly at: number;
  readonly age: number;
}

/** A call from a handle. Every call may be sent more than once. */
export type Call =
  | { readonly kind: 'start' | 'run'; readonly id: string; readonly data: Uint8Array; readonly firstSent?: FirstSent }
  | { readonly kind: 'cancel'; readonly id: string }
  | { readonly kind: 'wait' | 'get'; readonly id: string }
  | { readonly kind: 'retry' | 'resolve'; readonly id: string; readonly step: string | null }
  | { readonly kind: 'list'; readonly status: SagaStatus | null; readonly after: string; readonly limit: number }
  | { readonly kind: 'copy'; readonly copy: string; readonly from: number }
  | { readonly kind: 'metrics' }
  | { readonly kind: 'events'; readonly cursor: EventCursor | null };

export type Answer =
  | { readonly kind: 'done'; readonly value: unknown }
  /** The orchestrator is active, but has no result yet. The caller sends the call again. */
  | { readonly kind: 'pending' }
  /** This orchestrator does not hold the log. `error` is the reason, unless it is a healthy standby. */
  | { readonly kind: 'inactive'; readonly error: unknown; readonly mayHaveArrived: boolean }
  /** The saga is in the log, but the orchestrator is shutting down and leaves it to its successor. */
  | { readonly kind: 'interrupted' }
  | { readonly kind: 'rejected'; readonly error: unknown };

export type Respond = (answer: Answer) => void;

type ServerSetup = Omit<SessionSetup, 'onEvent' | 'onForgotten' | 'onInterrupted'>;

/** A page of a list ends after about this size, or this many sagas. */
const PAGE_BYTES = threshold('saga.server.pageBytes', 2 ** 20, [1, 64, 1_024]);
const PAGE_SAGAS = threshold('saga.server.pageSagas', 1_000, [1, 2, 5]);

export class Server {
  readonly session: EpochHost;
  readonly #setup: ServerSetup;
  readonly #history = new EventHistory();
  readonly #awaited: AwaitedOutcomes;
  /** The calls that wait for a write. */
  readonly #writing = new Set<Respond>();
  /** The calls that wait for the outcome of a saga, by its id. */
  readonly #waiting = new Map<string, Respond[]>();
  /** The sagas that the shutdown has interrupted. */
  readonly #interrupted = new Set<string>();
  /** The sagas as they were when the latest backup began. */
  #copy: { readonly id: string; readonly sagas: readonly SagaRecord[] } | undefined;
  /** Created by the first call that needs it, so that other programs do not pay for its updates. */
  #index: StatusIndex | undefined;
  /** The calls that wait until the index is built. */
  readonly #indexing: { readonly call: Call; readonly respond: Respond }[] = [];
  #watching: { readonly seen: number; readonly respond: Respond }[] = [];

  /** @throws TROUPE_SAGA_DEFINITION_CHANGED */
  constructor(setup: ServerSetup) {
    this.#setup = setup;
    this.#awaited = new AwaitedOutcomes(setup.host);
    this.session = new EpochHost({
      ...setup,
      onEvent: (event) => this.#onEvent(event),
      onForgotten: (id) => this.#index?.update(id),
      onInterrupted: (id) => this.#onInterrupted(id),
    });
    const { setAside } = this.session.state;
    if (setAside.size === 0) return;
    const message =
      "Some sagas are set aside, because the definition does not have their version. Add it to 'previous'.";
    setup.host.log.error({ count: setAside.size, sagas: [...setAside.values().take(10)] }, message);
  }

  serve(call: Call, respond: Respond): void {
    const done = (value: unknown): void => respond({ kind: 'done', value });
    switch (call.kind) {
      case 'start':
      case 'run':
        return this.#start(call, respond);
      case 'cancel':
      case 'retry':
      case 'resolve':
        return this.#change(call, respond, () => done(null));
      case 'wait':
        return this.#wait(call.id, respond);
      case 'get': {
        const saga = this.#stored(call.id);
        return done(saga === undefined ? null : encode(saga));
      }
      case 'list':
      case 'metrics':
        return this.#readIndex(call, respond);
      case 'copy':
        return done(this.#copyPage(call));
      case 'events':
        return this.#watch(call.cursor, respond);
    }
  }

  /** Gives every call that is still open this answer. Besides ending them, that bounds the memory of abandoned calls. */
  answerAll(answer: Answer): void {
    this.#awaited.expect(this.#waiting.keys());
    const open = [
      ...this.#writing,
      ...this.#indexing.splice(0).map(({ respond }) => respond),
      ...[...this.#waiting.values()].flat(),
      ...this.#watching.map(({ respond }) => respond),
    ];
    this.#writing.clear();
    this.#waiting.clear();
    this.#watching = [];
    for (const respond of open) respond(answer);
  }

  #stored(id: string): SagaRecord | undefined {
    return this.session.state.runs.get(id)?.stored;
  }

  #start({ kind, id, data, firstSent }: Extract<Call, { data: Uint8Array }>, respond: Respond): void {
    const known = this.session.state.runs.get(id)?.latest;
    if (known !== undefined && !holdSameValue(known.data, data))
      return this.#reject('TROUPE_SAGA_ID_CONFLICT', id, respond);
    // A repeated start may have had an effect.
    const error = known === undefined && firstSent === undefined ? this.#setup.log.memoryError?.() : undefined;
    if (error !== undefined) return respond({ kind: 'rejected', error });
    const stored = kind === 'run' ? () => this.#wait(id, respond) : () => respond({ kind: 'done', value: null });
    if (firstSent === undefined || known !== undefined)
      return this.#change({ kind: 'start', id, data }, respond, stored);
    // The age omits the time in transit, and the clocks of two machines may differ, so the earlier estimate counts.
    const firstSentAt = this.session.now() - Math.max(firstSent.age, this.#setup.host.wall() - firstSent.at) - 1;
    const outcome = this.#awaited.find(id);
    if (outcome !== undefined && outcome.updatedAt >= firstSentAt && holdSameValue(outcome.data, data)) stored();
    else this.#change({ kind: 'start', id, data, firstSentAt }, respond, stored);
  }

  #change(request: SagaRequest, respond: Respond, onStored: () => void): void {
    this.#writing.add(respond);
    this.session.request(request, (reply) => {
      if (!this.#writing.delete(respond)) return;
      if (reply.kind === 'stored') onStored();
      else this.#reject(reply.code, request.id, respond, 'step' in request ? request.step : null);
    });
  }

  #wait(id: string, respond: Respond): void {
    const { runs, setAside } = this.session.state;
    const run = runs.get(id);
    const saga = run === undefined ? this.#awaited.find(id) : run.stored;
    if (saga === undefined) this.#reject('TROUPE_SAGA_NOT_FOUND', id, respond);
    else if (isSettled(saga.status)) respond({ kind: 'done', value: encode(saga) });
    else if (setAside.has(id)) this.#reject('TROUPE_SAGA_DEFINITION_CHANGED', id, respond);
    else if (this.#interrupted.has(id)) respond({ kind: 'interrupted' });
    else this.#waiting.set(id, [...(this.#waiting.get(id) ?? []), respond]);
  }

  #readIndex(call: Extract<Call, { kind: 'list' | 'metrics' }>, respond: Respond): void {
    const index = (this.#index ??= this.#createIndex());
    if (!index.isBuilt) return void this.#indexing.push({ call, respond });
    if (call.kind === 'list') return respond({ kind: 'done', value: this.#list(index, call) });
    const { epoch, state } = this.session;
    const { node, process } = this.#setup.host;
    const sizes = { stored: { ...index.counts }, setAside: state.setAside.size };
    const value: SagaMetrics = { epoch, node, process, ...sizes, ...this.#history.counters() };
    respond({ kind: 'done', value });
  }

  #createIndex(): StatusIndex {
    const { host } = this.#setup;
    const index = new StatusIndex(this.session.state.runs);
    void host.detached(async () => {
      await index.build(() => host.nextTurn());
      for (const { call, respond } of this.#indexing.splice(0)) this.serve(call, respond);
    });
    return index;
  }

  #list(index: StatusIndex, { status, after, limit }: Extract<Call, { kind: 'list' }>): Uint8Array[] {
    const ids = index.page(status, after, Math.min(limit, PAGE_SAGAS.value));
    const encoded = ids.values().map((id) => encode(this.#stored(id) as SagaRecord));
    return firstPage(encoded, PAGE_BYTES.value);
  }

  /** Returns null if the copy is gone. */
  #copyPage({ copy: id, from }: Extract<Call, { kind: 'copy' }>): CopyPage | null {
    const { epoch, state } = this.session;
    if (from === 0 && this.#copy?.id !== id)
      this.#copy = { id, sagas: [...state.runs.values()].flatMap(({ stored }) => stored ?? []) };
    if (this.#copy?.id !== id) return null;
    const sagas = firstPage(this.#copy.sagas.slice(from).values().map(encode), PAGE_BYTES.value);
    if (sagas.length === 0) this.#copy = undefined;
    return { epoch, sagas };
  }

  /** A new watcher gets the current position. A watcher from an earlier epoch gets this epoch from its beginning. */
  #watch(cursor: EventCursor | null, respond: Respond): void {
    const { count } = this.#history;
    const seen = cursor === null ? count : cursor.epoch === this.session.epoch ? Math.min(cursor.seen, count) : 0;
    if (cursor === null || seen < count) this.#sendEvents(seen, respond);
    else this.#watching.push({ seen, respond });
  }

  #sendEvents(seen: number, respond: Respond): void {
    const cursor: EventCursor = { epoch: this.session.epoch, seen: this.#history.count };
    respond({ kind: 'done', value: { cursor, events: this.#history.since(seen) } });
  }

  #onEvent(event: SagaEvent): void {
    this.#history.add(event);
    this.#index?.update(event.id);
    for (const { seen, respond } of this.#watching.splice(0))
      this.#setup.host.soon(() => this.#sendEvents(seen, respond));
    if (event.kind !== 'status-changed' || !isSettled(event.status)) return;
    const { id } = event;
    if (isFinished(event.status)) this.#awaited.onFinished(this.#stored(id) as SagaRecord);
    else this.#setup.host.log.error({ saga: id }, 'A step is parked. Fix its cause, then retry the saga.');
    this.#answerWaiting(id);
  }

  #onInterrupted(id: string): void {
    this.#interrupted.add(id);
    this.#answerWaiting(id);
  }

  #answerWaiting(id: string): void {
    const waiting = this.#waiting.get(id) ?? [];
    this.#waiting.delete(id);
    for (const respond of waiting) this.#wait(id, respond);
  }

  #reject(code: ErrorCode, id: string, respond: Respond, step: string | null = null): void {
    const saga = this.session.state.runs.get(id)?.latest;
    const steps = saga?.steps.map(({ name }) => name) ?? [];
    const messages: Readonly<Record<ErrorCode, string>> = {
      TROUPE_SAGA_ID_CONFLICT: `The saga '${id}' already exists with different data. Use a new id for a new saga.`,
      TROUPE_SAGA_OVERLOADED: `Cannot start the saga '${id}': ${this.#setup.options.unfinishedMax} sagas are unfinished. Try again later, or raise unfinishedMax.`,
      TROUPE_SAGA_DEFINITION_CHANGED: `The saga '${id}' is set aside: it started with version ${saga?.version}, which the definition does not have. Add that version to 'previous'.`,
      TROUPE_SAGA_COMPLETED: `Cannot cancel the saga '${id}': it has already completed.`,
      TROUPE_SAGA_OUTCOME_UNKNOWN: `The saga '${id}' may have finished and been forgotten while its start was being resent, so it was not started again. Ask its participants for the outcome, and raise finishedMax.`,
      TROUPE_SAGA_NOT_FOUND: `There is no saga '${id}'. It was never started, or it finished and has been forgotten.`,
      TROUPE_SAGA_UNKNOWN_STEP: `The saga '${id}' has no step '${step}'. Its steps are ${steps.join(', ')}.`,
      TROUPE_SAGA_NOT_PARKED: `The saga '${id}' has no parked step${step === null ? '' : ` '${step}'`}. Its status is ${saga?.status}.`,
    };
    respond({ kind: 'rejected', error: new TroupeError(code, messages[code] ?? code, { data: { id, step, steps } }) });
  }
}

/** Returns whether a saga makes no more progress by itself. */
function isSettled(status: SagaStatus): boolean {
  return status !== 'running' && status !== 'compensating';
}

function encode(saga: SagaRecord): Uint8Array {
  return encodeWrite({ id: saga.id, saga });
}

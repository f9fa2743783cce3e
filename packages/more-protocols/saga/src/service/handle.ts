/** The client of a saga's orchestrators. */
import { optionInvalid, type Subscription } from '@troupe/actors';
import { notify } from '@troupe/actors/internal';
import { isTroupeError } from '@troupe/protocol';
import {
  type BackupSource,
  checkRequestOptions,
  type Lifetime,
  type MemberGroup,
  ReplicatedHandle,
  type RequestOptions,
  TIMEOUT_DEFAULT,
  unsupported,
} from '@troupe/service-kit';
import { decodeWrite, SAGA_STATUSES, type SagaEvent, type SagaRecord, type SagaStatus } from '../index.ts';
import { sagaBackup } from './backup.ts';
import type { OrchestratorStatus } from './candidate.ts';
import type { SagaMetrics } from './metrics.ts';
import type { OrchestratorClient } from './orchestrator-client.ts';
import type { Group } from './replicated-log.ts';
import type { Call, EventCursor } from './server.ts';
import { encodeValue } from './values.ts';
import { infoOf, type SagaInfo } from './view.ts';

const ID_LENGTH_MAX = 512;

/** The options of `run` and `begin`. */
export interface RunOptions extends RequestOptions {
  /**
   * The id of the saga. Repeating a call with the same id and data does not start a second saga.
   *
   * @default a random id
   */
  readonly id?: string;
}

/** The options of `list`. */
export interface ListOptions extends RequestOptions {
  /** Lists only the sagas with this status. Those with a parked step are `failed`. */
  readonly status?: SagaStatus;
  /**
   * The maximum number of sagas.
   *
   * @default Infinity
   */
  readonly limit?: number;
  /** Lists only the sagas whose id sorts after this one. Pass the last id of a page to get the next page. */
  readonly after?: string;
}

interface LogAccess {
  /** The name of the definition. */
  readonly saga: string;
  /** Resolves with undefined for a local log. */
  findGroup(): Promise<Group | undefined>;
}

/**
 * A handle to the sagas of one definition, returned by `start` and `attach`. Calls go to the active orchestrator, and
 * are resent if it crashes. Every method can reject with TROUPE_OPTION_INVALID, TROUPE_SAGA_NOT_RUNNING,
 * TROUPE_SAGA_UNAVAILABLE and TROUPE_SAGA_ABANDONED.
 */
export class SagaHandle<Data, Results> extends ReplicatedHandle<ReadonlyMap<string, OrchestratorStatus | Error>> {
  readonly #lifetime: Lifetime;
  readonly #connection: OrchestratorClient;
  readonly #log: LogAccess;

  /** @internal */
  constructor(lifetime: Lifetime, connection: OrchestratorClient, log: LogAccess) {
    super(lifetime);
    this.#log = log;
    this.#lifetime = lifetime;
    this.#connection = connection;
  }

  /**
   * Starts a saga and resolves when it is `completed`, `compensated` or `failed`. A failed step does not make it reject.
   * It has no timeout by default.
   *
   * @throws (rejects) TROUPE_SAGA_ID_CONFLICT, TROUPE_SAGA_OVERLOADED, TROUPE_SAGA_TOO_LARGE, TROUPE_VALUE_REFUSED,
   * TROUPE_SAGA_OUTCOME_UNKNOWN, TROUPE_SAGA_DEFINITION_CHANGED
   * @example
   * ```ts
   * const outcome = await orders.run({ sku: 'tea', quantity: 2 }, { id: 'order-1' });
   * if (outcome.status !== 'completed') console.log(outcome.failure);
   * ```
   */
  async run(data: Data, options: RunOptions = {}): Promise<SagaInfo<Data, Results>> {
    return this.#info(await this.#call(this.#starting('run', data, options), options, Infinity));
  }

  /**
   * Starts a saga and resolves with its id once it is in the log.
   *
   * @throws (rejects) As `run` does.
   */
  async begin(data: Data, options: RunOptions = {}): Promise<string> {
    const call = this.#starting('start', data, options);
    await this.#call(call, options);
    return call.id;
  }

  /**
   * Resolves when a saga is `completed`, `compensated` or `failed`. It has no timeout by default.
   *
   * @throws (rejects) TROUPE_SAGA_NOT_FOUND, TROUPE_SAGA_DEFINITION_CHANGED
   */
  async wait(id: string, options: RequestOptions = {}): Promise<SagaInfo<Data, Results>> {
    checkRequestOptions('sagas.wait', options);
    return this.#info(await this.#call({ kind: 'wait', id: checkedId(id) }, options, Infinity));
  }

  /** Returns the durable state of a saga, or undefined if there is none with this id. */
  async get(id: string, options: RequestOptions = {}): Promise<SagaInfo<Data, Results> | undefined> {
    checkRequestOptions('sagas.get', options);
    const encoded = await this.#call({ kind: 'get', id: checkedId(id) }, options);
    return encoded === null ? undefined : this.#info(encoded);
  }

  /** Lists the sagas in the log, ordered by id. A long list is read in pages, so it is not an atomic snapshot. */
  async list(options: ListOptions = {}): Promise<SagaInfo<Data, Results>[]> {
    checkRequestOptions('sagas.list', options, ['status', 'limit', 'after']);
    const { status = null, limit = Infinity, after = '' } = options;
    if (typeof after !== 'string') throw optionInvalid('after', 'the id of a saga', after);
    if (status !== null && !SAGA_STATUSES.includes(status))
      throw optionInvalid('status', `one of ${SAGA_STATUSES.join(', ')}`, status);
    if (limit !== Infinity && !(Number.isSafeInteger(limit) && limit >= 0))
      throw optionInvalid('limit', 'a non-negative integer', limit);
    const sagas: SagaInfo<Data, Results>[] = [];
    for (;;) {
      const call = { kind: 'list', status, after: sagas.at(-1)?.id ?? after, limit: limit - sagas.length } as const;
      const page = (await this.#call(call, options)) as Uint8Array[];
      if (page.length === 0) return sagas;
      for (const encoded of page) sagas.push(this.#info(encoded));
      if (sagas.length >= limit) return sagas;
    }
  }

  /**
   * Cancels a saga: aborts its actions in flight, waits for their ends or timeouts, and then compensates. Resolves once
   * that is in the log, after which the saga cannot complete. Use `wait` for the outcome. Repeating the call is harmless.
   *
   * @throws (rejects) TROUPE_SAGA_COMPLETED if it is too late, TROUPE_SAGA_NOT_FOUND, TROUPE_SAGA_DEFINITION_CHANGED
   * @example
   * ```ts
   * await orders.cancel('order-1');
   * const { status } = await orders.wait('order-1');
   * ```
   */
  async cancel(id: string, options: RequestOptions = {}): Promise<void> {
    checkRequestOptions('sagas.cancel', options);
    await this.#call({ kind: 'cancel', id: checkedId(id) }, options);
  }

  /**
   * Gives the parked steps of a saga a new set of attempts. Resolves once that is in the log. Use `wait` for the
   * outcome.
   *
   * @param options `step` limits the retry to one step.
   * @throws (rejects) TROUPE_SAGA_NOT_FOUND, TROUPE_SAGA_UNKNOWN_STEP, TROUPE_SAGA_NOT_PARKED
   */
  async retry(id: string, options: RequestOptions & { readonly step?: string } = {}): Promise<void> {
    checkRequestOptions('sagas.retry', options, ['step']);
    const step = options.step === undefined ? null : checkedStep(options.step);
    await this.#call({ kind: 'retry', id: checkedId(id), step }, options);
  }

  /**
   * Records that an operator has undone a parked step by hand. The saga then compensates the steps before it.
   *
   * @throws (rejects) TROUPE_SAGA_NOT_FOUND, TROUPE_SAGA_UNKNOWN_STEP, TROUPE_SAGA_NOT_PARKED
   */
  async resolve(id: string, step: string, options: RequestOptions = {}): Promise<void> {
    checkRequestOptions('sagas.resolve', options);
    await this.#call({ kind: 'resolve', id: checkedId(id), step: checkedStep(step) }, options);
  }

  /** Returns the status of each orchestrator, or an error for one that does not answer. */
  status(options: RequestOptions = {}): Promise<ReadonlyMap<string, OrchestratorStatus | Error>> {
    return this.#connection.status(options);
  }

  /** Returns the counters of the active orchestrator. */
  async metrics(options: RequestOptions = {}): Promise<SagaMetrics> {
    checkRequestOptions('sagas.metrics', options);
    return (await this.#call({ kind: 'metrics' }, options)) as SagaMetrics;
  }

  /**
   * Calls a listener with the events of all sagas, in order. Resolves once the watch is in place. Events can be lost when
   * the orchestrator crashes or the watcher falls far behind, so use `wait` or `list` where that matters.
   *
   * @param options Limit the wait for the watch to begin. They have no effect after that.
   * @returns A function that ends the watch.
   */
  async watch(listener: (event: SagaEvent) => void, options: RequestOptions = {}): Promise<Subscription> {
    if (typeof listener !== 'function') throw optionInvalid('the argument of sagas.watch', 'a function', listener);
    checkRequestOptions('sagas.watch', options);
    const controller = new AbortController();
    const { signal } = controller;
    const next = async (cursor: EventCursor | null, limits: RequestOptions) =>
      (await this.#call({ kind: 'events', cursor }, limits)) as { cursor: EventCursor; events: SagaEvent[] };
    let { cursor } = await next(null, options);
    const follow = async (): Promise<void> => {
      while (!signal.aborted && !this.#lifetime.isClosed) {
        const page = await next(cursor, { signal, timeout: Infinity }).catch((error: unknown) => {
          // A watch outlasts any outage, but not the replacement of the service by another definition.
          if (isTroupeError(error, 'TROUPE_OPTION_INVALID')) {
            this.#lifetime.host.log.warn({ err: error }, 'A watch of saga events has ended.');
            controller.abort();
          }
          return { cursor, events: [] };
        });
        cursor = page.cursor;
        for (const event of page.events)
          if (!signal.aborted) notify(this.#lifetime.host.log, 'A listener of saga events threw.', listener, event);
      }
    };
    void this.#lifetime.host.detached(follow);
    const end = (): void => controller.abort();
    return Object.assign(end, { [Symbol.dispose]: end });
  }

  /** @internal @throws TROUPE_OPTION_INVALID */
  mustRunDefinition(): void {
    this.#connection.mustRunDefinition();
  }

  /** @internal */
  protected backupSource(): BackupSource {
    return sagaBackup(this.#log.saga, this.#connection, this.#log.findGroup);
  }

  /** @internal */
  protected async memberGroups(): Promise<readonly MemberGroup[]> {
    const group = await this.#log.findGroup();
    if (group !== undefined) return [group.memberGroup];
    throw unsupported(
      this.name,
      'change the members of',
      "their log is local. Only 'nodes' or 'processes' replicate it",
    );
  }

  #starting(kind: 'start' | 'run', data: Data, options: RunOptions): Extract<Call, { data: Uint8Array }> {
    checkRequestOptions(kind === 'run' ? 'sagas.run' : 'sagas.begin', options, ['id']);
    const { id = this.#lifetime.host.randomId() } = options;
    return { kind, id: checkedId(id), data: encodeValue('the data of a saga', data) };
  }

  #call(call: Call, { timeout, signal }: RequestOptions, timeoutDefault = TIMEOUT_DEFAULT): Promise<unknown> {
    return this.#connection.call(call, timeout ?? timeoutDefault, signal);
  }

  #info(encoded: unknown): SagaInfo<Data, Results> {
    return infoOf(decodeWrite(encoded as Uint8Array).saga as SagaRecord);
  }
}

function checkedId(id: string): string {
  if (typeof id === 'string' && id !== '' && id.length <= ID_LENGTH_MAX && id.isWellFormed()) return id;
  throw optionInvalid('the id of a saga', `a well-formed string of 1 to ${ID_LENGTH_MAX} characters`, id);
}

function checkedStep(step: string): string {
  if (typeof step !== 'string') throw optionInvalid('step', 'the name of a step', step);
  return step;
}

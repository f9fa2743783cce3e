import { optionInvalid } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { EntityRef } from '@troupe/entity';
import { decodeOn, EntityServiceHandle, kernelOf } from '@troupe/entity/extension';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import {
  checkRequestOptions,
  createError,
  type Lifetime,
  mustBeInteger,
  type RequestOptions,
  TIMEOUT_DEFAULT,
  withinLimits,
} from '@troupe/service-kit';
import { nameOf, unknownWorkflow } from './errors.ts';
import type { AnyWorkflow, Workflow } from './flow.ts';
import { type HistoryEntry, operationsOf, readTurns } from './history.ts';
import { encode, mustBeId, mustBeName } from './limits.ts';
import {
  describeRun,
  failureOf,
  hasOutcome,
  notFound,
  type RunInfo,
  type RunProtocol,
  type RunState,
  type RunStatus,
  runRef,
  STATUSES,
  typeOf,
} from './run-state.ts';

/** Options of `begin` and `run`. */
export interface BeginOptions extends RequestOptions {
  /** Identifies the run among those of its workflow, with at most 512 bytes of UTF-8. @default a random id */
  readonly id?: string;
}

/** Options of `send`. */
export interface SendOptions extends RequestOptions {
  /** Makes the call safe to repeat. A run remembers its last 64 ids, and up to 1,024 of the last ten minutes. */
  readonly requestId?: string;
}

/** Options of `list`. The timeout applies to each read of the store. */
export interface ListOptions extends RequestOptions {
  /** Lists only the runs of this workflow. */
  readonly workflow?: AnyWorkflow | string | undefined;
  /** Lists only the runs with this status. */
  readonly status?: RunStatus | undefined;
  /** The last run of the previous page. */
  readonly after?: Pick<RunInfo, 'workflow' | 'id'> | undefined;
  /** The most runs, from 1 to 1,000. @default 100 */
  readonly limit?: number | undefined;
}

/** A workflow with this output, and any input. */
export type WorkflowOf<Output> = Workflow<Parameters<AnyWorkflow['run']>[1], Output>;

/** The bounds on the delay before `result` reaches for a run again, in milliseconds. */
const RECONNECT = { min: 20, max: 1_000 } as const;

/** A handle to the workflows of a process, returned by `start` and `attach`. Its methods take a workflow or its name. */
export class Workflows extends EntityServiceHandle {
  /** The names of the workflows that the service runs, in order. */
  readonly workflows: readonly string[];
  readonly #lifetime: Lifetime;
  readonly #kernel: BareKernel;

  /** @internal */
  constructor(lifetime: Lifetime, workflows: readonly string[]) {
    super(lifetime, 'workflow');
    this.workflows = workflows.toSorted();
    this.#lifetime = lifetime;
    this.#kernel = kernelOf(lifetime.host.owner);
  }

  /**
   * Starts a run, and resolves with its id once it is saved. Repeating the call with the same id and input starts no
   * second run. After an error of the kind `outcome-unknown`, repeat it with `error.data.id`.
   *
   * @throws (rejects) TROUPE_WORKFLOW_UNKNOWN, TROUPE_WORKFLOW_ID_CONFLICT, TROUPE_WORKFLOW_TOO_LARGE, TROUPE_VALUE_REFUSED
   */
  async begin<Input>(
    workflow: Workflow<Input, unknown> | string,
    input: NoInfer<Input>,
    options: BeginOptions = {},
  ): Promise<string> {
    const limits = limitsOf('workflows.begin', options, ['id']);
    const { id = this.#lifetime.host.randomId() } = options;
    try {
      await this.#ref(workflow, id).ask.begin({ input: encode('the input of a run', input) }, limits);
      return id;
    } catch (error) {
      throw isTroupeError(error) && error.kind === 'outcome-unknown' ? withId(error, id) : error;
    }
  }

  /** Calls `begin`, and then `result`. `timeout` applies to both together, and ends the wait but not the run. */
  async run<Input, Output>(
    workflow: Workflow<Input, Output> | string,
    input: NoInfer<Input>,
    options: BeginOptions = {},
  ): Promise<Output> {
    const { host } = this.#lifetime;
    const startedAt = host.now();
    const id = await this.begin(workflow, input, options);
    const { timeout = Infinity, signal } = options;
    try {
      return await this.result(workflow, id, {
        timeout: Math.max(0, startedAt + timeout - host.now()),
        ...(signal && { signal }),
      });
    } catch (error) {
      // Other kinds promise that the call had no effect.
      throw isTroupeError(error) && error.kind !== 'failed' ? withId(error, id) : error;
    }
  }

  /**
   * Waits until a run has ended, and resolves with its output. It has no timeout by default, and outlasts crashes and moves.
   *
   * @throws (rejects) TROUPE_WORKFLOW_FAILED, TROUPE_WORKFLOW_CANCELLED, TROUPE_WORKFLOW_TERMINATED, TROUPE_WORKFLOW_PARKED,
   * TROUPE_WORKFLOW_NOT_FOUND
   */
  async result<Output = unknown>(
    workflow: WorkflowOf<Output> | string,
    id: string,
    options: RequestOptions = {},
  ): Promise<Output> {
    checkRequestOptions('workflows.result', options);
    const [name, ref] = [this.#nameOf(workflow), this.#ref(workflow, id)];
    const { timeout = Infinity, signal } = options;
    const wait: Wait = { isOver: false, stream: undefined };
    const giveUp = (reason: string): Error =>
      reason === 'timeout'
        ? createError('TROUPE_SERVICE_TIMEOUT', `${nameOf(name, id)} did not end within ${timeout} ms. It continues.`)
        : createError(
            'TROUPE_SERVICE_CANCELLED',
            `The wait for ${nameOf(name, id)} was cancelled.`,
            {},
            signal?.reason,
          );
    const stop = (): void => void wait.stream?.return?.();
    const stopListening = this.#lifetime.onClose(stop);
    try {
      const state = await withinLimits(this.#lifetime.host, timeout, signal, () => this.#outcome(ref, wait), giveUp);
      if (state.turns === 0) throw notFound(name, id);
      if (state.output === undefined) throw failureOf(name, id, state);
      return this.#decode(state.output) as Output;
    } finally {
      wait.isOver = true;
      stopListening();
      stop();
    }
  }

  /** Resolves with the saved state of a run, or undefined if there is none. */
  async get<Output = unknown>(
    workflow: WorkflowOf<Output> | string,
    id: string,
    options: RequestOptions = {},
  ): Promise<RunInfo<Output> | undefined> {
    const state = await this.#ref(workflow, id).ask.get(undefined, limitsOf('workflows.get', options));
    const output = (state.output && this.#decode(state.output)) as Output;
    return state.turns === 0 ? undefined : describeRun(this.#nameOf(workflow), id, state, output);
  }

  /**
   * Resolves with the operations and events of a run, in the order in which they began.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND
   */
  async history(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<HistoryEntry[]> {
    const [{ ask }, limits] = [this.#ref(workflow, id), limitsOf('workflows.history', options)];
    const { endedAt } = await ask.get(undefined, limits);
    const turns = await readTurns((after) => ask.items(after, limits));
    if (turns.length === 0) throw notFound(this.#nameOf(workflow), id);
    return operationsOf(turns).map(({ index: _index, needsCompensation: _needs, bytes, ...entry }) => ({
      ...entry,
      ...(bytes && { value: this.#decode(bytes) }),
      ...(entry.status === 'pending' && endedAt !== undefined && { status: 'abandoned' }),
    }));
  }

  /**
   * Resolves with a page of runs, ordered by workflow and id. It reads the record of each run that it passes, and
   * activates none. A page that is shorter than `limit` is the last.
   */
  async list(options: ListOptions = {}): Promise<RunInfo[]> {
    const limits = limitsOf('workflows.list', options, ['workflow', 'status', 'after', 'limit']);
    const { workflow, status, after, limit = 100 } = options;
    mustBeInteger('limit', limit, 1, 1_000);
    if (status !== undefined && !STATUSES.includes(status))
      throw optionInvalid('status', `one of ${STATUSES.join(', ')}`, status);
    if (after !== undefined && (typeof after?.workflow !== 'string' || typeof after.id !== 'string'))
      throw optionInvalid('after', 'a run of the previous page', after);
    const runs: RunInfo[] = [];
    for (const name of workflow === undefined ? this.workflows : [this.#nameOf(workflow)]) {
      if (after !== undefined && name < after.workflow) continue;
      for await (const [id, state] of this.states<RunState>(
        typeOf(name),
        limits,
        name === after?.workflow ? after.id : undefined,
      ))
        if ((status ?? state.status) === state.status && runs.push(describeRun(name, id, state)) === limit) return runs;
    }
    return runs;
  }

  /**
   * Sends an event to a run, and resolves once it is saved. The run keeps it until `flow.waitFor` asks for it.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND, TROUPE_WORKFLOW_FINISHED, TROUPE_WORKFLOW_TOO_LARGE
   */
  async send(
    workflow: AnyWorkflow | string,
    id: string,
    name: string,
    payload?: unknown,
    options: SendOptions = {},
  ): Promise<void> {
    const limits = limitsOf('workflows.send', options, ['requestId']);
    mustBeName('the name of an event', name);
    const event = { name, value: encode(`the event '${name}'`, payload) };
    await this.#ref(workflow, id).ask.event(event, { ...options, ...limits });
  }

  /**
   * Aborts the steps of a run, and begins to compensate it. Once it resolves, the run cannot complete. It is safe to repeat.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND, or TROUPE_WORKFLOW_FINISHED if the run has completed
   */
  async cancel(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<void> {
    await this.#ref(workflow, id).ask.cancel(undefined, limitsOf('workflows.cancel', options));
  }

  /**
   * Ends a run and its children immediately, without compensation. It runs none of the workflow's code.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND, or TROUPE_WORKFLOW_FINISHED if the run has completed
   */
  async terminate(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<void> {
    await this.#ref(workflow, id).ask.terminate(undefined, limitsOf('workflows.terminate', options));
  }

  /**
   * Continues a parked run with the current code. It is parked again if the cause remains.
   *
   * @returns whether the run was parked
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND
   */
  async retry(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<boolean> {
    return await this.#ref(workflow, id).ask.retry(undefined, limitsOf('workflows.retry', options));
  }

  async #outcome(ref: EntityRef<RunProtocol>, wait: Wait): Promise<RunState> {
    for (let delay: number = RECONNECT.min; ; delay = Math.min(2 * delay, RECONNECT.max)) {
      this.#mustBeOpen();
      try {
        wait.stream = ref.stream.outcome()[Symbol.asyncIterator]();
        const { value } = await wait.stream.next();
        if (value !== undefined) return value;
      } catch (error) {
        const isTransient = isTroupeError(error) && ['unavailable', 'timeout', 'outcome-unknown'].includes(error.kind);
        if (isTroupeError(error, 'TROUPE_STOPPED')) return await this.#outcomeWhileStopping(ref, error);
        if (!isTransient) throw error;
      }
      this.#mustBeOpen();
      await this.#lifetime.host.sleep(delay);
      if (wait.isOver) throw createError('TROUPE_SERVICE_CANCELLED', 'The caller has stopped waiting.');
    }
  }

  /** A stopping system has no streams, but its actors may still wait for a short run. */
  async #outcomeWhileStopping(ref: EntityRef<RunProtocol>, stopped: unknown): Promise<RunState> {
    for (let delay: number = RECONNECT.min; delay <= RECONNECT.max; delay *= 1.25) {
      this.#mustBeOpen();
      const state = await ref.ask.get(undefined, { timeout: TIMEOUT_DEFAULT });
      if (hasOutcome(state)) return state;
      if (state.status === 'waiting') break;
      await this.#lifetime.host.sleep(delay);
    }
    throw stopped;
  }

  #mustBeOpen(): void {
    if (this.#lifetime.isClosed) throw createError('TROUPE_SERVICE_CLOSED', `The handle of '${this.name}' is closed.`);
  }

  #nameOf(workflow: AnyWorkflow | string): string {
    const name = typeof workflow === 'string' ? workflow : workflow?.name;
    if (typeof name !== 'string')
      throw optionInvalid('the workflow', 'one made by defineWorkflow, or its name', workflow);
    if (!this.workflows.includes(name)) throw unknownWorkflow(name);
    return name;
  }

  #ref(workflow: AnyWorkflow | string, id: string): EntityRef<RunProtocol> {
    this.#mustBeOpen();
    mustBeId(id);
    return runRef(this.#kernel, this.#nameOf(workflow), id);
  }

  #decode(bytes: Uint8Array): unknown {
    return decodeOn(this.#kernel, 'workflow', bytes);
  }
}

interface Wait {
  isOver: boolean;
  stream: AsyncIterator<RunState> | undefined;
}

/** Validates the options of a call, and returns those of its ask. */
function limitsOf(what: string, options: RequestOptions, others?: readonly string[]): RequestOptions {
  checkRequestOptions(what, options, others);
  const { timeout = TIMEOUT_DEFAULT, signal } = options;
  return signal === undefined ? { timeout } : { timeout, signal };
}

const withId = ({ code, message, data, cause }: TroupeError, id: string): Error =>
  new TroupeError(code, message, { data: { ...data, id }, cause, kind: 'outcome-unknown' });

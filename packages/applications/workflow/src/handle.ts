import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import { isSamePayload } from '@troupe/actors/internal';
import type { EntityRef } from '@troupe/entity';
import { decodeOn, EntityServiceHandle, kernelOf } from '@troupe/entity/extension';
import { askOrStage, cancelledSend, type DirectCalls, followStaged, tellInTransaction } from '@troupe/entity/internal';
import { isTroupeError, TroupeError } from '@troupe/protocol';
import {
  checkRequestOptions,
  createError,
  type Lifetime,
  type RequestOptions,
  TIMEOUT_DEFAULT,
} from '@troupe/service-kit';
import { type BeginOptions, limitsOf, type SendOptions } from './call-options.ts';
import { deleteRun } from './deletion.ts';
import { nameOf, unknownWorkflow } from './errors.ts';
import type { AnyWorkflow, Workflow } from './flow.ts';
import { consistentPrefix, describeHistory, type HistoryEntry } from './history.ts';
import { generationOf, readTurns } from './items.ts';
import { BYTES_MAX, encode, mustBeId, mustBeName } from './limits.ts';
import { type ListOptions, listRuns } from './listing.ts';
import { RunReader, waitForRun } from './run-reader.ts';
import {
  describeRun,
  failureOf,
  notFound,
  type RunInfo,
  type RunProtocol,
  type RunState,
  runRef,
  typeOf,
} from './run-state.ts';
import { repeatChecks } from './same-input.ts';
import { OVERLAPS, type Schedule, type ScheduleInfo, type ScheduleProtocol, Schedules } from './schedules.ts';

/** How long a read of a run waits for the events that have been committed for it, in milliseconds. */
const CATCH_UP = 1_000;

/** A workflow with this output, and any input. */
export type WorkflowOf<Output> = Workflow<Parameters<AnyWorkflow['run']>[1], Output>;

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
    return (await this.#begin(workflow, input, options)).id;
  }

  /** Calls `begin`, and then `result`. `timeout` applies to both together, and ends the wait but not the run. */
  async run<Input, Output>(
    workflow: Workflow<Input, Output> | string,
    input: NoInfer<Input>,
    options: BeginOptions = {},
  ): Promise<Output> {
    checkRequestOptions('workflows.run', options, ['id']);
    const { host } = this.#lifetime;
    const startedAt = host.now();
    const { id, isAccepted } = await this.#begin(workflow, input, options);
    const { timeout = Infinity, signal } = options;
    const left = { timeout: Math.max(0, startedAt + timeout - host.now()), ...(signal && { signal }) };
    try {
      return await this.#result(workflow, id, left, isAccepted);
    } catch (error) {
      if (isTroupeError(error, 'TROUPE_WORKFLOW_ID_CONFLICT')) throw error;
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
    return await this.#result(workflow, id, options);
  }

  /**
   * Yields the saved state of a run now, and whenever its status or progress changes, until it has ended. A slow reader
   * skips to the latest state. Like `result`, it has no timeout by default, and outlasts crashes and moves.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND
   */
  async *watch<Output = unknown>(
    workflow: WorkflowOf<Output> | string,
    id: string,
    options: RequestOptions = {},
  ): AsyncGenerator<RunInfo<Output>, void> {
    checkRequestOptions('workflows.watch', options);
    const [name, ref, { host }] = [this.#nameOf(workflow), this.#ref(workflow, id), this.#lifetime];
    const startedAt = host.now();
    let reader: RunReader | undefined;
    const read = async () => {
      const open = (reader ??= new RunReader(this.#lifetime, ref, 'changes'));
      const next = await waitForRun(host, nameOf(name, id), options, () => open.next(), host.now() - startedAt);
      if (next.state.turns > 0) return next;
      open.close();
      reader = undefined;
      throw notFound(name, id);
    };
    try {
      for (let last: RunState | undefined; last?.endedAt === undefined;) {
        const { state, output } = await this.#onRun(
          name,
          id,
          { ...options, timeout: options.timeout ?? Infinity },
          read,
        );
        if (state.status !== last?.status || !isSamePayload(state.progress, last.progress))
          yield this.#describe(name, id, state, output);
        last = state;
      }
    } finally {
      reader?.close();
    }
  }

  /** Resolves with the saved state of a run, or undefined if there is none. */
  async get<Output = unknown>(
    workflow: WorkflowOf<Output> | string,
    id: string,
    options: RequestOptions = {},
  ): Promise<RunInfo<Output> | undefined> {
    const [{ ask }, limits] = [this.#ref(workflow, id), limitsOf('workflows.get', options)];
    const state = await this.#stateOf(workflow, id, limits);
    const output = state.hasLargeOutput ? await ask.output(undefined, limits) : state.output;
    return state.turns === 0 ? undefined : this.#describe(this.#nameOf(workflow), id, state, output);
  }

  /**
   * Resolves with the operations and events of a run since it last continued as new, in the order in which they began.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND
   */
  async history(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<HistoryEntry[]> {
    const [{ ask }, limits] = [this.#ref(workflow, id), limitsOf('workflows.history', options)];
    const { endedAt } = await this.#stateOf(workflow, id, limits);
    // If the run continues as new meanwhile, the history ends with the pages that have been read.
    const range = async (after?: string): Promise<[string, unknown][]> =>
      (await ask.items(after, limits)).filter(
        ([key]) => after === undefined || generationOf(key) === generationOf(after),
      );
    const turns = await readTurns(range, (bytes) => this.#decode(bytes));
    if (turns.length === 0) throw notFound(this.#nameOf(workflow), id);
    return describeHistory(consistentPrefix(turns), endedAt !== undefined, (bytes) => this.#decode(bytes));
  }

  /**
   * Resolves with a page of runs, ordered by workflow and id. A page that is shorter than `limit` is the last.
   */
  async list(options: ListOptions = {}): Promise<RunInfo[]> {
    const limits = limitsOf('workflows.list', options, ['workflow', 'status', 'prefix', 'after', 'limit']);
    const names = options.workflow === undefined ? this.workflows : [this.#nameOf(options.workflow)];
    return await listRuns(this.#lifetime, names, options, limits);
  }

  /**
   * Sends an event to a run, and resolves once it is saved. The run keeps it until `flow.waitFor` asks for it.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND, TROUPE_WORKFLOW_FINISHED, TROUPE_WORKFLOW_TOO_LARGE
   */
  async send<Input = unknown>(
    workflow: Workflow<Input, unknown> | string,
    id: string,
    name: string,
    payload?: unknown,
    options: SendOptions<NoInfer<Input>> = {},
  ): Promise<void> {
    const limits = limitsOf('workflows.send', options, ['requestId', 'begin']);
    mustBeName('the name of an event', name);
    const { begin, ...others } = options;
    if (begin !== undefined) mustHaveOnly('begin', begin, ['input']);
    const event = {
      name,
      value: encode(`the event '${name}'`, payload),
      ...(begin && { input: encode('the input of a run', begin.input) }),
    };
    await this.#inOrder(workflow, id, limits, (ask) => ask.event(event, { ...others, ...limits }));
  }

  /**
   * Aborts the steps of a run, and compensates it when they have ended or timed out. Once it resolves, the run cannot
   * complete. It is safe to repeat.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND, or TROUPE_WORKFLOW_FINISHED if the run has completed
   */
  async cancel(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<void> {
    const limits = limitsOf('workflows.cancel', options);
    await this.#inOrder(workflow, id, limits, (ask) => ask.cancel(undefined, limits));
  }

  /**
   * Ends a run and its children immediately, without compensation. It runs none of the workflow's code.
   *
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND, or TROUPE_WORKFLOW_FINISHED if the run has completed
   */
  async terminate(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<void> {
    const limits = limitsOf('workflows.terminate', options);
    await this.#onRun(workflow, id, limits, () =>
      this.#inOrder(workflow, id, limits, (ask) => ask.terminate(undefined, limits)),
    );
  }

  /**
   * Continues a parked run with the current code. It is parked again if the cause remains. A step whose failure parked
   * the run immediately runs again, unless the function now catches that failure.
   *
   * @returns whether the run was parked
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FOUND
   */
  async retry(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<boolean> {
    const limits = limitsOf('workflows.retry', options);
    return await this.#inOrder(workflow, id, limits, (ask) => ask.retry(undefined, limits));
  }

  /**
   * Deletes a run that has ended, with its history, so that its id can be used again. Its children are runs of their own.
   * For a child with a large output, it waits up to `timeout` until the parent has fetched that output.
   *
   * @returns whether the run existed
   * @throws (rejects) TROUPE_WORKFLOW_NOT_FINISHED
   */
  async delete(workflow: AnyWorkflow | string, id: string, options: RequestOptions = {}): Promise<boolean> {
    this.#mustBeOpen();
    const [name, limits] = [this.#nameOf(workflow), limitsOf('workflows.delete', options)];
    return await this.#inOrder(name, id, limits, () =>
      deleteRun(this.#lifetime.host, this.#kernel, { workflow: name, id }, limits),
    );
  }

  /**
   * Creates or replaces a schedule, of which a workflow can have 100. It is safe to repeat at every start. Its runs have
   * ids such as `nightly@2030-01-01T03:00:00.000Z`. Times that were missed during an outage start one run in total.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_WORKFLOW_TOO_LARGE
   */
  async schedule<Input>(
    workflow: Workflow<Input, unknown> | string,
    name: string,
    schedule: Schedule<NoInfer<Input>>,
    options: RequestOptions = {},
  ): Promise<void> {
    mustBeName('the name of a schedule', name);
    mustHaveOnly('a schedule', schedule, ['cron', 'timeZone', 'input', 'overlap']);
    const { cron, timeZone = 'UTC', overlap = 'skip' } = schedule;
    if (!OVERLAPS.includes(overlap)) throw optionInvalid('overlap', `one of ${OVERLAPS.join(', ')}`, overlap);
    const input = encode('the input of a schedule', schedule.input, BYTES_MAX.scheduledInput);
    await this.#schedules(workflow).set(
      { name, cron, timeZone, overlap, input },
      limitsOf('workflows.schedule', options),
    );
  }

  /** Removes a schedule. Its runs continue. @returns whether it existed */
  async unschedule(workflow: AnyWorkflow | string, name: string, options: RequestOptions = {}): Promise<boolean> {
    mustBeName('the name of a schedule', name);
    return await this.#schedules(workflow).remove(name, limitsOf('workflows.unschedule', options));
  }

  /** Resolves with the schedules of a workflow. */
  async schedules<Input = unknown>(
    workflow: Workflow<Input, unknown> | string,
    options: RequestOptions = {},
  ): Promise<ScheduleInfo<Input>[]> {
    const all = await this.#schedules(workflow).list(undefined, limitsOf('workflows.schedules', options));
    return all.map((schedule) => ({ ...schedule, input: this.#decode(schedule.input) as never }));
  }

  async #begin(
    workflow: AnyWorkflow | string,
    input: unknown,
    options: BeginOptions,
  ): Promise<{ id: string; isAccepted?: (() => Promise<boolean>) | undefined }> {
    const limits = limitsOf('workflows.begin', options, ['id', 'transaction']);
    const { id = this.#lifetime.host.randomId(), transaction } = options;
    const [{ ask }, payload] = [this.#ref(workflow, id), { input: encode('the input of a run', input) }];
    try {
      const { owner } = this.#lifetime.host;
      const tell = { type: typeOf(this.#nameOf(workflow)), key: id, kind: 'begin', payload };
      if (transaction !== undefined && limits.signal?.aborted) throw cancelledSend('begin', limits.signal);
      if (transaction !== undefined) return await tellInTransaction(owner, transaction, tell).then(() => ({ id }));
      const start = { workflow: this.#nameOf(workflow), id, ...payload };
      const checks = options.id === undefined ? undefined : repeatChecks(start, (bytes) => this.#decode(bytes));
      const calls: DirectCalls = {
        send: (own, followsStaged) => ask.begin(followsStaged ? { ...payload, followsStaged } : payload, own),
        follow: (own) => ask.wake(undefined, own),
      };
      return { id, isAccepted: await askOrStage(owner, tell, limits, calls, checks) };
    } catch (error) {
      throw isTroupeError(error) && error.kind === 'outcome-unknown' ? withId(error, id) : error;
    }
  }

  async #result<Output>(
    workflow: WorkflowOf<Output> | string,
    id: string,
    options: RequestOptions,
    isAccepted?: () => Promise<boolean>,
  ): Promise<Output> {
    const [name, ref] = [this.#nameOf(workflow), this.#ref(workflow, id)];
    const { host } = this.#lifetime;
    const startedAt = host.now();
    const checkInput = async (): Promise<void> => {
      if (!(await isAccepted?.())) throw notFound(name, id);
    };
    return await this.#onRun(name, id, { ...options, timeout: options.timeout ?? Infinity }, async () => {
      const reader = new RunReader(this.#lifetime, ref, 'outcome', isAccepted && checkInput);
      const read = async (): Promise<Output> => {
        const { state, output } = await reader.next();
        if (state.turns === 0) throw notFound(name, id);
        if (output === undefined) throw failureOf(name, id, state, (bytes) => this.#decode(bytes));
        return this.#decode(output) as Output;
      };
      try {
        return await waitForRun(host, nameOf(name, id), options, read, host.now() - startedAt);
      } finally {
        reader.close();
      }
    });
  }

  /** Changes a run after the begin and the events that have been committed for it. */
  #inOrder<T>(
    workflow: AnyWorkflow | string,
    key: string,
    limits: RequestOptions,
    call: (ask: EntityRef<RunProtocol>['ask']) => Promise<T>,
  ): Promise<T> {
    const { ask } = this.#ref(workflow, key);
    const earlier = followStaged(this.#lifetime.host.owner, { type: typeOf(this.#nameOf(workflow)), key }, limits);
    return earlier === undefined ? call(ask) : earlier.then(() => call(ask));
  }

  /** Repeats a call that finds no run, because its begin may be staged or in its inbox. */
  async #onRun<T>(
    workflow: AnyWorkflow | string,
    id: string,
    limits: RequestOptions,
    call: () => Promise<T>,
  ): Promise<T> {
    try {
      return await call();
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_WORKFLOW_NOT_FOUND')) throw error;
      await this.#untilHandled(workflow, id, limits);
      return await call();
    }
  }

  async #stateOf(workflow: AnyWorkflow | string, id: string, limits: RequestOptions): Promise<RunState> {
    const { ask } = this.#ref(workflow, id);
    const state = await ask.get(undefined, limits);
    if (state.endedAt !== undefined) return state;
    const timeout = Math.min(CATCH_UP, (limits.timeout ?? TIMEOUT_DEFAULT) / 2);
    if (state.turns === 0) await this.#untilHandled(workflow, id, limits);
    else await this.#untilHandled(workflow, id, { ...limits, timeout }).catch(() => {});
    return await ask.get(undefined, limits);
  }

  async #untilHandled(
    workflow: AnyWorkflow | string,
    key: string,
    { timeout = TIMEOUT_DEFAULT, signal }: RequestOptions,
  ): Promise<void> {
    const run = { type: typeOf(this.#nameOf(workflow)), key };
    await followStaged(this.#lifetime.host.owner, run, { timeout, ...(signal && { signal }) }, true);
  }

  #schedules(workflow: AnyWorkflow | string): EntityRef<ScheduleProtocol>['ask'] {
    this.#mustBeOpen();
    return Schedules.refOn(this.#kernel as never, this.#nameOf(workflow)).ask;
  }

  #describe<Output>(workflow: string, id: string, state: RunState, output: Uint8Array | undefined): RunInfo<Output> {
    const info = describeRun(workflow, id, state, (output && this.#decode(output)) as Output);
    return state.progress === undefined ? info : { ...info, progress: this.#decode(state.progress) };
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

const withId = ({ code, message, data, cause }: TroupeError, id: string): Error =>
  new TroupeError(code, message, { data: { ...data, id }, cause, kind: 'outcome-unknown' });

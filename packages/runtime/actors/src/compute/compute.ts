/**
 * Routes tasks from any node to the compute pool on the main node. If the host has no pool, as in the test kit, tasks
 * run on the main node's thread in a later turn of the event loop.
 */

import { move } from '@troupe/codec';
import { isBuiltIn } from '@troupe/protocol/internal';
import { mustBeSignal } from '../diagnostics/option.ts';
import { actorError } from '../errors.ts';
import type { Host } from '../host/host.ts';
import type { KernelListener } from '../kernel/extension.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Channel } from '../nodes/control.ts';
import { asked, type Fields, listOf, record, text } from '../nodes/control-check.ts';
import { isCount, MAIN_NODE } from '../nodes/wire.ts';
import { onAbort } from './abort-listeners.ts';
import { type AnyTask, asTask } from './task.ts';
import { encodeWork, outcomeOf, runWork, type WorkBytes, type WorkOrder } from './work.ts';

/** A pool that runs tasks outside the nodes' threads. Implemented by hosts. */
export interface ComputePool {
  /**
   * Runs a task and resolves with its encoded result or error.
   *
   * @throws (rejects) TROUPE_COMPUTE_FULL or TROUPE_COMPUTE_LOST. It also rejects when the signal aborts.
   */
  run(order: WorkOrder, signal: AbortSignal): Promise<WorkBytes>;
  /** @internal Like `run`, without the cost of a signal and a promise. Returns a function that cancels the task. */
  start?(order: WorkOrder, resolve: (result: WorkBytes) => void, reject: (error: unknown) => void): () => void;
}

/** A host that may have a compute pool. */
export interface ComputeHost extends Host {
  /** The pool that runs tasks. Only the main node has it. Without a pool, tasks run on the main node's thread. */
  readonly compute?: ComputePool;
}

type ComputeMessage =
  | ({ readonly op: 'compute'; readonly id: number } & WorkOrder)
  | { readonly op: 'compute-cancel'; readonly id: number };

const WORK: Fields = [
  ['bytes', (value) => isBuiltIn(Object(value), Uint8Array)],
  ['moved', listOf((value) => [ArrayBuffer, SharedArrayBuffer].some((type) => isBuiltIn<object>(Object(value), type)))],
];

/** Up to this many pending tasks leave a worker immediately, so that they run while their handler computes. */
const UNBATCHED_TASKS = 16;

type ComputeKernel = Pick<Kernel, 'control' | 'host' | 'index' | 'isUp'>;

export class Compute implements KernelListener {
  private readonly kernel: ComputeKernel;
  private readonly channel: Channel<ComputeMessage>;
  private serial = 0;
  /** The signal of tasks that cannot be cancelled. */
  private neverAborted: AbortSignal | undefined = undefined;
  /** The number of tasks that this node has submitted and still waits for. */
  private pending = 0;
  /** On the main node: the tasks in progress for other nodes, by node and task number. Each has its canceller. */
  private readonly orders = new Map<number, Map<number, () => void>>();

  constructor(kernel: ComputeKernel) {
    this.kernel = kernel;
    this.channel = kernel.control.register<ComputeMessage>({
      compute: {
        fields: [...asked, ['id', isCount], ['url', text], ['name', text], ...WORK],
        reply: record(WORK),
        handle: (from, { id, url, name, bytes, moved }) => this.orderFrom(from, id, { url, name, bytes, moved }),
      },
      'compute-cancel': {
        fields: [['id', isCount]],
        handle: (from, { id }) => this.orders.get(from)?.get(id)?.(),
      },
    });
  }

  /**
   * @throws (rejects) the task's own error, or TROUPE_COMPUTE_CANCELLED, TROUPE_COMPUTE_FULL, TROUPE_COMPUTE_LOST,
   * TROUPE_VALUE_REFUSED, TROUPE_MODULE_LOAD or TROUPE_DEFINITION_MISSING
   */
  async run(task: AnyTask, input: unknown, signal: AbortSignal | undefined): Promise<unknown> {
    const { url, name } = asTask(task);
    mustBeSignal(signal);
    if (signal?.aborted) throw cancelled(name, signal);
    const { bytes, moved } = encodeWork(input, 'input', this.kernel.host.inspector);
    const id = ++this.serial;
    let stopListening: (() => void) | undefined;
    this.pending++;
    try {
      const outcome = new Promise<WorkBytes>((resolve, reject) => {
        if (signal !== undefined)
          stopListening = onAbort(signal, () => {
            reject(cancelled(name, signal));
            this.cancel(id);
          });
        this.submit(id, { url, name, bytes, moved }, signal).then(resolve, reject);
      });
      return outcomeOf(await outcome);
    } finally {
      this.pending--;
      stopListening?.();
    }
  }

  /** On the main node: runs a task for another node. */
  private orderFrom(node: number, id: number, order: WorkOrder): Promise<WorkBytes> {
    const orders = this.orders.get(node) ?? new Map();
    this.orders.set(node, orders);
    return new Promise((resolve, reject) => {
      const onResult = (result: WorkBytes): void => {
        orders.delete(id);
        resolve(withMoves(result));
      };
      const onError = (error: unknown): void => {
        orders.delete(id);
        reject(error);
      };
      orders.set(id, this.startHere(order, onResult, onError));
    });
  }

  /** On the main node, this covers the tasks of all nodes. */
  isBusy(): boolean {
    return this.pending > 0 || this.orders.values().some(({ size }) => size > 0);
  }

  onNodeDown(node: number): void {
    const orders = this.orders.get(node);
    // The node's next incarnation uses the same task numbers.
    this.orders.delete(node);
    for (const cancel of orders?.values() ?? []) cancel();
  }

  private cancel(id: number): void {
    const { kernel } = this;
    if (kernel.index !== MAIN_NODE && kernel.isUp(MAIN_NODE))
      this.channel.send(MAIN_NODE, { op: 'compute-cancel', id });
  }

  private submit(id: number, order: WorkOrder, signal: AbortSignal | undefined): Promise<WorkBytes> {
    if (this.kernel.index === MAIN_NODE)
      return this.runHere(order, signal ?? (this.neverAborted ??= new AbortController().signal));
    const outcome = this.channel.call(MAIN_NODE, { op: 'compute', id, ...withMoves(order) }) as Promise<WorkBytes>;
    if (this.pending <= UNBATCHED_TASKS) this.kernel.host.transport.flush();
    return outcome;
  }

  /** @throws TROUPE_COMPUTE_FULL */
  private startHere(
    order: WorkOrder,
    resolve: (result: WorkBytes) => void,
    reject: (error: unknown) => void,
  ): () => void {
    const { compute }: ComputeHost = this.kernel.host;
    if (compute?.start !== undefined) return compute.start(order, resolve, reject);
    const controller = new AbortController();
    this.runHere(order, controller.signal).then(resolve, reject);
    return () => controller.abort();
  }

  private runHere(order: WorkOrder, signal: AbortSignal): Promise<WorkBytes> {
    const { compute, inspector, turns }: ComputeHost = this.kernel.host;
    if (compute !== undefined) return compute.run(order, signal);
    return new Promise((resolve) => turns.later(() => resolve(runWork(order, inspector))));
  }
}

/** Marks the moved buffers again, so that they are also transferred between a worker node and the main node. */
function withMoves<Work extends WorkBytes>(work: Work): Work {
  if (work.moved.length === 0) return work;
  return { ...work, moved: work.moved.map((buffer) => (isBuiltIn(buffer, ArrayBuffer) ? move(buffer) : buffer)) };
}

function cancelled(task: string, signal: AbortSignal): Error {
  return actorError(
    'TROUPE_COMPUTE_CANCELLED',
    `The task '${task}' was cancelled by its signal.`,
    { task },
    signal.reason,
  );
}

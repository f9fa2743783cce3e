/** The tasks that have not settled. They wait by module, so that a slow import delays no task of another module. */

import type { Milliseconds, WorkOrder } from '@troupe/actors';
import type { WorkListener } from '@troupe/actors/host';
import { Queue } from '@troupe/actors/internal';
import { Backoff } from './backoff.ts';
import { BATCH_INPUT_BYTES_MAX } from './batch-memory.ts';
import { InputBuffers } from './input-buffers.ts';
import { sharedNow } from './shared-clock.ts';
import type { TaskFunction } from './thread-request.ts';

/** The approximate memory of a waiting task, apart from its input. */
const TASK_BYTES = 1_024;

export interface Task {
  readonly serial: number;
  readonly submittedAt: Milliseconds;
  readonly module: TaskModule;
  readonly function: TaskFunction;
  /** Infinity if there is no limit. */
  readonly hangTimeout: Milliseconds;
  readonly bytes: number;
  readonly listener: WorkListener;
  /** Undefined once the task has settled. Its bytes may then be overwritten. */
  order: WorkOrder | undefined;
  /** Undefined while the task is waiting. */
  batch: { cancel(task: Task): void } | undefined;
  /** The number of threads that have ended before they started this task. */
  threadsLost: number;
}

type FailTask = (listener: WorkListener, order: WorkOrder) => void;

export class TaskModule {
  readonly url: string;
  readonly functions: Map<string, TaskFunction> = new Map();
  /** Cancelled tasks stay here until they reach the front. */
  readonly tasks: Queue<Task> = new Queue();
  /** The number of waiting tasks. */
  waiting = 0;
  readonly imports: Backoff = new Backoff();
  /** Gives a task the error of the last failed import. */
  failTask: FailTask | undefined = undefined;

  constructor(url: string) {
    this.url = url;
  }

  /** The oldest waiting task. */
  get first(): Task | undefined {
    const { tasks } = this;
    while (tasks.size > 0 && tasks.peek().order === undefined) tasks.shift();
    return tasks.size > 0 ? tasks.peek() : undefined;
  }
}

export class TaskQueue {
  /** The number of tasks that are waiting or in a batch. */
  unsettled = 0;
  /** The memory of those tasks. */
  bytes = 0;
  /** The number of tasks that are in no batch. */
  waiting = 0;
  private readonly modules = new Map<string, TaskModule>();
  private readonly inputs = new InputBuffers();
  private functionCount = 0;
  private serial = 0;

  add(order: WorkOrder, hangTimeout: Milliseconds, listener: WorkListener): Task {
    const { url, name } = order;
    let module = this.modules.get(url);
    if (module === undefined) this.modules.set(url, (module = new TaskModule(url)));
    if (!module.functions.has(name)) module.functions.set(name, { id: this.functionCount++, url, name });
    let bytes = TASK_BYTES + order.bytes.length;
    for (const { byteLength } of order.moved) bytes += byteLength;
    const task: Task = {
      serial: this.serial++,
      submittedAt: sharedNow(),
      module,
      function: module.functions.get(name)!,
      hangTimeout,
      bytes,
      listener,
      order: order.isBorrowed ? { ...order, bytes: this.inputs.copy(order.bytes) } : order,
      batch: undefined,
      threadsLost: 0,
    };
    this.unsettled++;
    this.bytes += bytes;
    module.tasks.push(task);
    this.countWaiting(module, 1);
    return task;
  }

  /** Returns the module with the oldest waiting task, among those that are not in `except`. */
  oldest(except: readonly TaskModule[] = []): TaskModule | undefined {
    let oldest: Task | undefined;
    for (const module of this.modules.values()) {
      const { first } = module;
      if (first !== undefined && first.serial < (oldest?.serial ?? Infinity) && !except.includes(module))
        oldest = first;
    }
    return oldest?.module;
  }

  /** Moves up to `count` of a module's oldest tasks into a batch. They call the same function with the same limit. */
  take(module: TaskModule, count: number, batch: Task['batch']): Task[] {
    const tasks: Task[] = [];
    let bytes = 0;
    for (let task = module.first; task !== undefined && tasks.length < count; task = module.first) {
      bytes += task.order!.bytes.length;
      if (tasks.length > 0 && (bytes > BATCH_INPUT_BYTES_MAX || !canShareBatch(tasks[0]!, task))) break;
      task.batch = batch;
      tasks.push(module.tasks.shift());
    }
    this.countWaiting(module, -tasks.length);
    return tasks;
  }

  /** Keeps the order of submission. Otherwise every thread could run a task that waits for an older one in the queue. */
  putBack(tasks: Task[]): void {
    const last = tasks.at(-1);
    if (last === undefined) return;
    const queue = last.module.tasks;
    this.countWaiting(last.module, tasks.length);
    while (queue.size > 0 && queue.peek().serial < last.serial) tasks.push(queue.shift());
    for (const task of tasks.sort((a, b) => a.serial - b.serial)) {
      task.batch = undefined;
      queue.push(task);
    }
    queue.promote(tasks.length);
  }

  /** Removes a task. The caller notifies its listener. @returns its order, or undefined if it has settled before */
  settle(task: Task): WorkOrder | undefined {
    const { order } = task;
    if (order === undefined) return undefined;
    task.order = undefined;
    if (order.isBorrowed) this.inputs.release(order.bytes);
    this.unsettled--;
    this.bytes -= task.bytes;
    if (task.batch === undefined) this.countWaiting(task.module, -1);
    return order;
  }

  /** Fails the oldest `count` waiting tasks of a module, or of all modules. */
  fail(module: TaskModule | undefined, failTask: FailTask, count = Infinity): void {
    for (let left = count; left > 0; left--) {
      const task = (module ?? this.oldest())?.first;
      if (task === undefined) return;
      failTask(task.listener, this.settle(task)!);
    }
  }

  private countWaiting(module: TaskModule, change: number): void {
    module.waiting += change;
    this.waiting += change;
  }
}

const canShareBatch = (a: Task, b: Task): boolean =>
  a.function === b.function && a.hangTimeout === b.hangTimeout && a.order!.moved.length + b.order!.moved.length === 0;

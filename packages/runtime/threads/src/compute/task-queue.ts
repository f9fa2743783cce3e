/**
 * The tasks that have not ended. They wait by module, so that a slow import delays no task of another module. A module's
 * oldest tasks are in its ring, where threads claim them, and the others are in its backlog.
 */

import type { Milliseconds, WorkBytes } from '@troupe/actors';
import type { TaskCall, WorkListener } from '@troupe/actors/host';
import { owned, Queue } from '@troupe/actors/internal';
import { Backoff } from './backoff.ts';
import { InputBuffers } from './input-buffers.ts';
import { type EncodedInput, InputEncoder } from './input-stream.ts';
import { sharedNow } from './shared-clock.ts';
import { INPUT_BYTES_MAX, type RingEntry, TaskRingWriter } from './task-ring.ts';
import type { TaskFunction } from './thread-request.ts';
import { TicketTable } from './ticket-table.ts';

/** The approximate memory of a waiting task, apart from its input. */
const TASK_BYTES = 1_024;
const NO_BYTES = new Uint8Array(0);

export interface Task extends RingEntry {
  /** 0 while the task is in the backlog. */
  ticket: number;
  readonly serial: number;
  readonly module: TaskModule;
  readonly call: TaskCall;
  /** Infinity if there is no limit. */
  readonly hangTimeout: Milliseconds;
  readonly bytes: number;
  /** Undefined once the task has settled. A cancelled task may still be running then. */
  listener: WorkListener | undefined;
  /** Undefined once the ring or a thread has it. */
  input: WorkBytes | undefined;
  /** The number of new threads that have ended while this was the next task for them. */
  threadsLost: number;
}

type FailTask = (listener: WorkListener, call: TaskCall) => void;

const fitsRing = ({ bytes, moved }: WorkBytes): boolean => moved.length === 0 && bytes.length <= INPUT_BYTES_MAX;

export class TaskModule {
  readonly url: string;
  readonly functions: Map<string, TaskFunction> = new Map();
  readonly inputs: InputEncoder = new InputEncoder();
  readonly ring: TaskRingWriter<Task> = new TaskRingWriter();
  /** Cancelled tasks stay here until they reach the front. */
  readonly backlog: Queue<Task> = new Queue();
  /** The number of tasks that are waiting or running. */
  unfinished = 0;
  /** The running time of the task that ended last. */
  lastRunTime: Milliseconds = Number.POSITIVE_INFINITY;
  readonly imports: Backoff = new Backoff();
  /** Gives a task the error of the last failed import. */
  failTask: FailTask | undefined = undefined;

  constructor(url: string) {
    this.url = url;
  }

  /** The oldest waiting task. */
  get first(): Task | undefined {
    return this.ring.first ?? this.firstOfBacklog;
  }

  get firstOfBacklog(): Task | undefined {
    const { backlog } = this;
    while (backlog.size > 0 && backlog.peek().listener === undefined) backlog.shift();
    return backlog.size > 0 ? backlog.peek() : undefined;
  }
}

export class TaskQueue {
  /** The number of tasks whose callers are waiting. */
  unsettled = 0;
  /** The memory of those tasks. */
  bytes = 0;
  /** The tasks that are in a ring or on a thread, by ticket. */
  readonly offered: TicketTable<Task> = new TicketTable();
  private readonly modules = new Map<string, TaskModule>();
  private readonly buffers = new InputBuffers();
  private functionCount = 0;
  private serial = 0;
  private readonly threads: number;

  /** @param threads The most threads that the pool can have. */
  constructor(threads: number) {
    this.threads = threads;
  }

  moduleOf(url: string): TaskModule {
    let module = this.modules.get(url);
    if (module === undefined) this.modules.set(url, (module = new TaskModule(url)));
    return module;
  }

  /** Creates a task. The caller must pass it to `enqueue` while the input is valid. */
  create(module: TaskModule, call: TaskCall, limit: Milliseconds, input: EncodedInput, listener: WorkListener): Task {
    const { name } = call;
    let known = module.functions.get(name);
    if (known === undefined) module.functions.set(name, (known = { id: this.functionCount++, name }));
    let bytes = TASK_BYTES + input.bytes.length;
    if (input.moved.length > 0) for (const { byteLength } of input.moved) bytes += byteLength;
    this.unsettled++;
    this.bytes += bytes;
    module.unfinished++;
    return {
      ticket: 0,
      functionId: known.id,
      submittedAt: sharedNow(),
      announced: input.announced ?? 0,
      wantsBytes: listener.fulfill === undefined,
      slot: 0,
      status: 0,
      serial: this.serial++,
      module,
      call,
      hangTimeout: limit,
      bytes,
      listener,
      input: fitsRing(input) ? input : owned(input),
      threadsLost: 0,
    };
  }

  /** @returns whether the task is in the ring, and not in the backlog */
  enqueue(task: Task, mayOffer: boolean): boolean {
    const { module, input } = task;
    if (mayOffer && module.backlog.size === 0 && this.offer(task)) return true;
    if (input!.isBorrowed) task.input = { ...input!, bytes: this.buffers.copy(input!.bytes) };
    module.backlog.push(task);
    return false;
  }

  /** Moves tasks from a module's backlog to its ring, up to the one with the serial number `before`. */
  refill(module: TaskModule, before: number): void {
    for (let task = module.firstOfBacklog; task !== undefined && task.serial < before; task = module.firstOfBacklog) {
      const input = task.input!;
      if (!this.offer(task)) return;
      if (input.isBorrowed) this.buffers.release(input.bytes);
      module.backlog.shift();
    }
  }

  /** Returns the oldest waiting task of each module, oldest first. */
  firstTasks(): Task[] {
    const tasks: Task[] = [];
    for (const { first } of this.modules.values()) if (first !== undefined) tasks.push(first);
    return tasks.length > 1 ? tasks.sort((a, b) => a.serial - b.serial) : tasks;
  }

  /** Keeps a thread that is being terminated from claiming a task, which stays in its ring. @returns false if it is claimed */
  renewTicket(task: Task): boolean {
    const ticket = this.offered.nextTicket();
    if (!task.module.ring.replaceTicket(task, ticket)) return false;
    this.offered.delete(task);
    task.ticket = ticket;
    this.offered.add(task);
    return true;
  }

  /** Removes a waiting task. The caller must settle it. @returns false if a thread has claimed it */
  withdraw(task: Task): boolean {
    if (task.ticket !== 0 && !task.module.ring.revoke(task)) return false;
    if (task.input?.isBorrowed) this.buffers.release(task.input.bytes);
    this.finish(task);
    return true;
  }

  /** Forgets a task that no thread runs or will run. The caller must settle it. */
  finish(task: Task): void {
    const { module } = task;
    task.input = undefined;
    if (task.ticket !== 0) this.offered.delete(task);
    module.unfinished--;
    module.inputs.release(task.announced);
  }

  /** @returns the listener, which the caller notifies, or undefined if the task has settled before */
  settle(task: Task): WorkListener | undefined {
    const { listener } = task;
    if (listener === undefined) return undefined;
    task.listener = undefined;
    this.unsettled--;
    this.bytes -= task.bytes;
    return listener;
  }

  /** Fails the oldest `count` waiting tasks of a module, or of all modules. */
  fail(module: TaskModule | undefined, failTask: FailTask, count = Infinity): void {
    for (let left = count; left > 0;) {
      const task = module === undefined ? this.firstTasks()[0] : module.first;
      if (task === undefined) return;
      if (!this.withdraw(task)) continue;
      left--;
      failTask(this.settle(task)!, task.call);
    }
  }

  private offer(task: Task): boolean {
    const input = task.input!;
    const { ring } = task.module;
    const isSmall = fitsRing(input);
    task.ticket = this.offered.nextTicket();
    if (isSmall && ring.push(task, input.bytes)) task.input = undefined;
    // A claim does not refill the ring. It must therefore have a task for each thread, even if their inputs do not fit.
    else if ((!isSmall || ring.waiting < this.threads) && ring.push(task, NO_BYTES)) task.input = owned(input);
    else {
      task.ticket = 0;
      return false;
    }
    this.offered.add(task);
    return true;
  }
}

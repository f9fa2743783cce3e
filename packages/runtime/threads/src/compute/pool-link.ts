/** A thread's connection to its pool. It claims tasks from the rings of its modules, and writes their outcomes. */

import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { Milliseconds, WorkBytes } from '@troupe/actors';
import { nodeInspector, withMoves } from '@troupe/actors/internal';
import { Encoder } from '@troupe/codec';
import { Doorbell, FULL, PortSender, RingWriter } from '../ring/index.ts';
import { countReceived } from '../runtime/buffer-collector.ts';
import { InputDecoder } from './input-stream.ts';
import { sharedNow } from './shared-clock.ts';
import { ClaimedTask, TaskRingReader } from './task-ring.ts';
import {
  ENCODED_OUTCOME,
  type ModuleSetup,
  NEEDS_DETAILS,
  RESULT,
  type TaskDetails,
  type ThreadSetup,
  toField,
} from './thread-request.ts';
import { ThreadState } from './thread-state.ts';

/** Smaller inputs allocate enough on the heap to cause minor collections. */
const COUNTED_BYTES_MIN = 2_048;

interface ImportedModule {
  readonly url: string;
  readonly tasks: TaskRingReader;
  readonly inputs: InputDecoder;
}

export class PoolLink {
  readonly state: ThreadState;
  readonly doorbell: Doorbell;
  /** The task that was claimed last. */
  readonly task: ClaimedTask = new ClaimedTask();
  private readonly id: number;
  private readonly port: MessagePort;
  private readonly results: RingWriter;
  private readonly modules: ImportedModule[] = [];
  /** By the id of the function. */
  private readonly names: (string | undefined)[] = [];
  private module!: ImportedModule;
  private postedInput: WorkBytes | undefined = undefined;
  private lastTicket = 0;
  private endedAt: Milliseconds = 0;
  private isRetired = false;

  constructor(setup: ThreadSetup) {
    this.id = setup.id;
    this.port = setup.port;
    this.state = new ThreadState(setup.state);
    this.doorbell = new Doorbell(setup.doorbell, 0);
    const encoder = new Encoder({ inspector: nodeInspector(), root: 'result' });
    const doorbell = new Doorbell(setup.poolDoorbell, 0);
    this.results = new RingWriter(setup.results, encoder, { doorbell, outOfBand: new PortSender(setup.port) });
  }

  /** The URL of the claimed task's module. */
  get url(): string {
    return this.module.url;
  }

  /** The name of the claimed task. */
  get name(): string {
    return this.names[this.task.functionId]!;
  }

  addModule({ url, tasks, announcements, functions }: ModuleSetup): void {
    this.modules.push({ url, tasks: new TaskRingReader(tasks), inputs: new InputDecoder(announcements) });
    for (const { id, name } of functions) this.names[id] = name;
  }

  /** Stops claiming tasks. */
  retire(): void {
    this.isRetired = true;
  }

  /** Returns whether there is no task that the thread may claim. */
  readonly isIdle = (): boolean => {
    for (const { tasks } of this.modules)
      if (tasks.peek() !== 0) return this.isRetired || this.state.ticket !== this.lastTicket;
    return true;
  };

  /** Claims and starts the oldest task of the thread's modules. @returns false if there is none, or the pool forbids it */
  claim(): boolean {
    const { state, task } = this;
    state.countStep();
    for (;;) {
      let ticket = 0;
      for (const module of this.modules) {
        const first = module.tasks.peek();
        // Tickets wrap around at 2^31.
        if (first === 0 || (ticket !== 0 && (first - ticket) << 1 > 0)) continue;
        ticket = first;
        this.module = module;
      }
      if (ticket === 0 || this.isRetired) return false;
      state.startedAt = state.endedAt = this.endedAt = 0;
      if (!state.replaceTicket(this.lastTicket, ticket)) return false;
      if (this.module.tasks.claim(ticket, this.id, task)) break;
      state.replaceTicket(ticket, this.lastTicket);
    }
    this.lastTicket = task.ticket;
    if (task.inputLength === 0 || this.names[task.functionId] === undefined) this.fetchDetails();
    state.startedAt = sharedNow();
    return true;
  }

  /** Decodes the input of the claimed task. Call it at most once. */
  takeInput(): unknown {
    const { task, postedInput } = this;
    const { inputs } = this.module;
    if (postedInput === undefined) {
      if (task.inputLength >= COUNTED_BYTES_MIN) countReceived(task.inputLength);
      return inputs.decode(task.input, task.inputLength, undefined, task.announced);
    }
    this.postedInput = undefined;
    const { bytes, moved } = postedInput;
    countReceived(moved.reduce((sum, { byteLength }) => sum + byteLength, bytes.length));
    return inputs.decode(bytes, bytes.length, moved, task.announced);
  }

  /** Records that the task's function has returned or thrown. */
  recordEnd(): Milliseconds {
    return (this.endedAt = sharedNow());
  }

  /** Writes the task's result, without publishing it. @throws if the value cannot be sent */
  writeResult(value: unknown): void {
    this.write(RESULT, value);
  }

  /** Writes the task's self-contained outcome, without publishing it. */
  writeOutcome({ bytes, moved }: WorkBytes): void {
    this.write(ENCODED_OUTCOME, withMoves({ bytes, moved }));
  }

  publish(): void {
    this.results.flush();
  }

  /**
   * Blocks while the ring is full, so that no other code can change the value. The task's time limit covers the encoding,
   * but not that wait.
   */
  private write(type: number, payload: unknown): void {
    const { results, doorbell, task, state, endedAt } = this;
    const waited = toField(state.startedAt - task.submittedAt);
    const ran = toField(endedAt - state.startedAt);
    for (;;) {
      const isFull = results.write(type, 0, task.ticket, waited, ran, 0, payload, undefined) === FULL;
      state.endedAt = endedAt;
      if (!isFull) return;
      if (doorbell.fallAsleep(() => !results.wantRoom())) doorbell.wait(Number.POSITIVE_INFINITY);
    }
  }

  /** Blocks, so that no work that an earlier task has left running can end the thread before this task has started. */
  private fetchDetails(): void {
    this.write(NEEDS_DETAILS, undefined);
    this.publish();
    this.state.awaitReply();
    const { name, input } = receiveMessageOnPort(this.port)!.message as TaskDetails;
    this.names[this.task.functionId] = name;
    this.postedInput = input;
  }
}

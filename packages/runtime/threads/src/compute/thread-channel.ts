/** The pool's end of its connection to one thread. It reads the thread's ring of results, and supplies large inputs. */

import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { Milliseconds, WorkBytes } from '@troupe/actors';
import type { WorkListener } from '@troupe/actors/host';
import { Decoder } from '@troupe/codec';
import {
  ASLEEP,
  createDoorbellMemory,
  createRingMemory,
  Doorbell,
  type FrameSink,
  PortReceiver,
  RingReader,
  TAKEN,
  type Verdict,
} from '../ring/index.ts';
import type { ResultPump } from './result-pump.ts';
import { fromField, NEEDS_DETAILS, RESULT, type TaskDetails, type ThreadSetup } from './thread-request.ts';
import { ThreadState } from './thread-state.ts';

const { isArrayBuffer } = process.getBuiltinModule('node:util').types;

export interface ChannelOwner<Thread> {
  readonly results: ResultPump;
  /** Gives up the input of a claimed task. */
  takeDetails(ticket: number): TaskDetails;
  /** @returns the listener that gets the outcome, unless the task was cancelled */
  onTaskEnded(thread: Thread, ticket: number, waited: Milliseconds, ran: Milliseconds): WorkListener | undefined;
}

export class ThreadChannel<Thread> implements FrameSink {
  readonly state: ThreadState = new ThreadState();
  readonly doorbell: Doorbell;
  /** What the thread needs for its own end. */
  readonly setup: Omit<ThreadSetup, 'id'>;
  /** The ticket of the last task whose outcome has been read. */
  lastTicket = 0;
  private readonly thread: Thread;
  private readonly owner: ChannelOwner<Thread>;
  private readonly port: MessagePort;
  private readonly reader: RingReader;

  constructor(thread: Thread, owner: ChannelOwner<Thread>) {
    this.thread = thread;
    this.owner = owner;
    const { pump, doorbellMemory: poolDoorbell } = owner.results;
    const { port1, port2 } = new MessageChannel();
    const [doorbell, results] = [createDoorbellMemory(1), createRingMemory()];
    this.setup = { state: this.state.memory, doorbell, poolDoorbell, results, port: port2 };
    this.port = port1;
    this.doorbell = new Doorbell(doorbell, 0);
    // The thread first looks for tasks when it is woken.
    this.doorbell.fallAsleep(() => true);
    const options = { writerDoorbell: this.doorbell, outOfBand: new PortReceiver(port1) };
    this.reader = new RingReader(results, new Decoder(), options);
    pump.add(this.reader, this);
    pump.start();
  }

  get isAwake(): boolean {
    return this.doorbell.activity !== ASLEEP;
  }

  /** Delivers the outcomes that the thread has published. */
  drain(): void {
    this.reader.drain(Number.POSITIVE_INFINITY, this);
  }

  /** Delivers the outcomes that the thread has published, and ignores any later ones. */
  close(): void {
    this.owner.results.pump.remove(this.reader);
    this.drain();
    this.port.close();
  }

  frame(
    type: number,
    _kind: number,
    ticket: number,
    waited: number,
    ran: number,
    _: number,
    payload: unknown,
  ): Verdict {
    if (type === NEEDS_DETAILS) this.post(this.owner.takeDetails(ticket));
    else if (type === RESULT) this.endTask(ticket, waited, ran)?.fulfill?.(payload);
    else this.endTask(ticket, waited, ran)?.resolve(payload as WorkBytes);
    return TAKEN;
  }

  /** A result cannot be decoded if this thread has not registered its class, or the class throws. */
  refused(
    _reason: string,
    _type: number,
    _kind: number,
    ticket: number,
    waited: number,
    ran: number,
    error: unknown,
  ): void {
    this.endTask(ticket, waited, ran)?.reject(error);
  }

  private endTask(ticket: number, waited: number, ran: number): WorkListener | undefined {
    this.lastTicket = ticket;
    return this.owner.onTaskEnded(this.thread, ticket, fromField(waited), fromField(ran));
  }

  private post(details: TaskDetails): void {
    this.port.postMessage(details, details.input?.moved.filter(isArrayBuffer) ?? []);
    this.state.signalReply();
  }
}

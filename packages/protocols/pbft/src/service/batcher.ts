/** Packs the commands, or the queries, of one turn into operations, and settles each call with its result or its timeout. */

import { threshold } from '@troupe/protocol/internal';
import { BlockWriter, PendingCall } from '@troupe/replication';
import { type Admission, type CallOrder, copyCall, type Sender } from '@troupe/replication/internal';
import { checkCaller, type RequestOptions, type Scheduler, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import { decoded, type Measured } from '@troupe/state-machine/internal';
import type { PbftOutcome } from '../index.ts';
import { Alarm } from './alarm.ts';
import { CLIENT_ERRORS, serviceError } from './errors.ts';
import { CALLS_PER_OPERATION_MAX, decodeResults, encodeOperation, Failure } from './operations.ts';
import type { WriteGate } from './write-gate.ts';

/** Further calls wait in the queue, where they form larger operations. */
const OPERATIONS_IN_FLIGHT_MAX = threshold('pbft.batcher.operationsInFlightMax', 4, [1, 2]);
/** The bounds of the queue. Further calls are rejected. */
const QUEUED_CALLS_MAX = 65_536;
const QUEUED_BYTES_MAX = 256 << 20;

export interface BatcherOptions {
  readonly kind: 'command' | 'query';
  readonly requestBytesMax: number;
  readonly admission?: Admission | undefined;
  readonly order?: CallOrder | undefined;
  readonly gate?: WriteGate | undefined;
  /** Returns an error while the replicas do not admit this client. */
  readonly rejection?: (() => Error | undefined) | undefined;
  /** The `Rule` of the operations. */
  readonly rule: number;
  /** Sends an operation. @returns a function that abandons it */
  send(operation: Uint8Array, done: (outcome: PbftOutcome) => void): () => void;
}

interface Batch {
  readonly operation: Uint8Array;
  readonly calls: readonly PendingCall[];
  readonly abandon: () => void;
}

export class Batcher implements Sender {
  private readonly scheduler: Scheduler;
  private readonly options: BatcherOptions;
  private readonly blocks: BlockWriter;
  private readonly alarm: Alarm;
  private readonly inFlight = new Set<Batch>();
  private queue: PendingCall[] = [];
  /** The calls that wait for earlier calls of the handle. They are queued when they are released. */
  private readonly held = new Set<PendingCall>();
  /** It includes the held calls. */
  private queuedBytes = 0;
  private isScheduled = false;
  private closedWith: Error | undefined;
  private readonly resume = (): void => this.schedule();

  constructor(scheduler: Scheduler, options: BatcherOptions) {
    this.scheduler = scheduler;
    this.options = options;
    this.blocks = new BlockWriter(options.kind, options.requestBytesMax - 1);
    this.alarm = new Alarm(scheduler, () => this.expire());
  }

  /** @param check validates the options */
  call<Options extends RequestOptions>(
    data: unknown,
    options: Options | undefined,
    check: (options: Options) => void,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const error = this.closedWith ?? this.options.rejection?.();
      if (error !== undefined) throw error;
      if (options === undefined) checkCaller();
      else check(options);
      const signal = options?.signal;
      if (signal?.aborted === true) throw CLIENT_ERRORS.cancelled(signal);
      // The value is encoded later, and the caller may have changed it by then.
      const { copy, bytes } = this.copyOf(data);
      const queued = this.queue.length + this.held.size;
      if (queued >= QUEUED_CALLS_MAX || this.queuedBytes > QUEUED_BYTES_MAX)
        throw serviceError('TROUPE_PBFT_OVERLOADED', `${queued} calls are queued. Await some of them first.`);
      const call = new PendingCall(
        copy,
        bytes,
        options?.timeout ?? TIMEOUT_DEFAULT,
        resolve,
        reject,
        this.options.kind === 'command',
      );
      if (signal !== undefined)
        call.endWith(signal, () => {
          this.giveUp(call, CLIENT_ERRORS.cancelled(signal));
          this.abandonQueries();
        });
      this.options.order?.enter(call, copy, this, options);
      if (call.isHeld) {
        this.held.add(call.start(this.scheduler.now()));
        this.alarm.ringBy(call.deadline);
      } else this.queue.push(call);
      this.queuedBytes += bytes;
      this.schedule();
    });
  }

  release(call: PendingCall): void {
    this.held.delete(call);
    this.startTimeouts(this.scheduler.now());
    this.queue.push(call);
    this.schedule();
  }

  restartTimeout(call: PendingCall): void {
    call.start(this.scheduler.now());
  }

  /** Whether a command that ended with an unknown outcome is still in flight. */
  get hasUnknownOutcome(): boolean {
    for (const { calls } of this.inFlight) if (calls.some(({ isSettled }) => isSettled)) return true;
    return false;
  }

  /**
   * Rejects all pending and future calls.
   *
   * @param isUnapplied whether commands that were sent are known to have had no effect
   */
  close(error: Error, isUnapplied: boolean): void {
    this.closedWith ??= error;
    this.alarm.cancel();
    for (const call of this.pending()) {
      if (isUnapplied) call.fail(error);
      else this.giveUp(call, error);
    }
    for (const batch of this.inFlight) batch.abandon();
    this.inFlight.clear();
    this.queue = [];
    this.held.clear();
  }

  /** Rejects the pending calls, and keeps accepting further ones. */
  failPending(error: Error): void {
    for (const call of this.pending()) this.giveUp(call, error);
    this.dropSettled();
    this.abandonQueries();
  }

  /** Rejects the queries of an operation that is no longer sent. */
  failQueries(operation: Uint8Array, errorOf: () => Error): void {
    const batch = this.inFlight.values().find((each) => each.operation === operation);
    for (const call of batch?.calls ?? []) if (!call.isSettled) call.fail(errorOf());
    this.abandonQueries();
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.scheduler.soon(() => this.flush());
  }

  /** The calls of this turn are at the end of the queue. They share one clock reading. */
  private startTimeouts(now: number): void {
    const { queue } = this;
    let earliest = Number.POSITIVE_INFINITY;
    for (let at = queue.length - 1; at >= 0 && queue[at]?.isStarted === false; at--) {
      const call = queue[at] as PendingCall;
      call.start(now);
      earliest = Math.min(earliest, call.deadline);
    }
    this.alarm.ringBy(earliest);
  }

  private flush(): void {
    this.isScheduled = false;
    const { queue } = this;
    const now = this.scheduler.now();
    this.startTimeouts(now);
    const { gate, admission } = this.options;
    const { resume } = this;
    if (gate?.admits(queue, now, resume) === false) return this.dropSettled();
    const end = admission?.admitted(queue, resume) ?? queue.length;
    let taken = 0;
    while (taken < end && this.inFlight.size < OPERATIONS_IN_FLIGHT_MAX.value) taken = this.sendFrom(taken, end);
    if (taken > 0) this.queue = queue.slice(taken);
  }

  /** Sends one operation with the queued calls from `start` to `end`. @returns the position of the first call left */
  private sendFrom(start: number, end: number): number {
    const { blocks, queue } = this;
    const calls: PendingCall[] = [];
    blocks.begin(this.options.rule, 0);
    let at = start;
    for (; at < end && calls.length < CALLS_PER_OPERATION_MAX; at++) {
      const call = queue[at] as PendingCall;
      if (!call.isSettled && !this.pack(call, calls)) break;
      this.queuedBytes -= call.bytes;
    }
    if (calls.length === 0) return at;
    const operation = encodeOperation(blocks.taken());
    const abandon = this.options.send(operation, (outcome) => this.settle(batch, outcome));
    const batch: Batch = { operation, calls, abandon };
    this.inFlight.add(batch);
    return at;
  }

  /** Adds a call to the block, or fails it if no block can hold it. @returns false if it needs the next block */
  private pack(call: PendingCall, calls: PendingCall[]): boolean {
    const { blocks } = this;
    try {
      if (blocks.add(calls.length, call.data)) {
        call.beginAttempt();
        calls.push(call);
      } else if (calls.length > 0) return false;
      else call.fail(this.tooLarge());
    } catch (error) {
      call.fail(this.notStorable(error));
      // The encoder's state is unknown now, so the block is written again.
      blocks.begin(this.options.rule, 0);
      for (const [number, each] of calls.entries()) blocks.add(number, each.data);
    }
    return true;
  }

  private settle(batch: Batch, outcome: PbftOutcome): void {
    this.inFlight.delete(batch);
    const results = outcome.kind === 'result' ? decodeResults(outcome.result) : [];
    const repeated: PendingCall[] = [];
    for (let at = 0; at < batch.calls.length; at++) {
      const call = batch.calls[at] as PendingCall;
      const result = results[at];
      if (call.isSettled) continue;
      if (outcome.kind === 'session-expired' && this.options.kind === 'query') repeated.push(call);
      else if (at >= results.length) call.fail(sessionEnded(outcome));
      else if (!(result instanceof Failure)) succeed(call, result, this.options.kind);
      else if (result.isCrowdedOut && this.options.kind === 'query') repeated.push(call);
      else call.fail(machineFailed(this.options.kind, result));
    }
    if (repeated.length > 0) this.queue = [...repeated, ...this.queue];
    for (const call of repeated) {
      call.endAttempt(false);
      this.queuedBytes += call.bytes;
    }
    if (this.queue.length > 0) this.schedule();
  }

  private expire(): void {
    const now = this.scheduler.now();
    let earliest = Number.POSITIVE_INFINITY;
    for (const call of this.pending()) {
      if (!call.isStarted) continue;
      if (!call.isOverdue(now)) earliest = Math.min(earliest, call.deadline);
      else this.giveUp(call, this.options.rejection?.() ?? unavailable(call.timeout));
    }
    this.dropSettled();
    this.alarm.ringBy(earliest);
    this.abandonQueries();
  }

  private dropSettled(): void {
    this.queue = this.queue.filter((call) => !call.isSettled);
    for (const call of this.held) if (call.isSettled) this.held.delete(call);
    this.queuedBytes = [...this.queue, ...this.held].reduce((sum, call) => sum + call.bytes, 0);
  }

  /** Abandons the queries that no caller waits for. Replicas may never agree on their answers. */
  private abandonQueries(): void {
    if (this.options.kind !== 'query') return;
    for (const batch of this.inFlight) {
      if (!batch.calls.every(({ isSettled }) => isSettled)) continue;
      batch.abandon();
      this.inFlight.delete(batch);
      this.schedule();
    }
  }

  /** A command that has been sent may still be applied, whatever made its caller give up. */
  private giveUp(call: PendingCall, error: Error): void {
    call.fail(call.mayHaveEffect ? outcomeUnknown('it was not confirmed before the call ended', error) : error);
  }

  private pending(): PendingCall[] {
    const sent = [...this.inFlight].flatMap(({ calls }) => calls);
    return [...sent, ...this.queue, ...this.held].filter((call) => !call.isSettled);
  }

  private tooLarge(): Error {
    const { kind, requestBytesMax: limit } = this.options;
    const message = `Cannot send a ${kind} larger than ${limit} bytes. Split it, or raise requestBytesMax in definePbft.`;
    return CLIENT_ERRORS.create('commandTooLarge', message, { limit });
  }

  private copyOf(data: unknown): Measured {
    let copied: Measured | undefined;
    try {
      copied = copyCall(data, this.options.kind, this.options.requestBytesMax);
    } catch (error) {
      throw this.notStorable(error);
    }
    if (copied === undefined) throw this.tooLarge();
    return copied;
  }

  private notStorable(cause: unknown): Error {
    const message = `The ${this.options.kind} was not sent. ${(cause as Error).message}`;
    return serviceError('TROUPE_PBFT_NOT_PLAIN_DATA', message, {}, cause);
  }
}

function succeed(call: PendingCall, result: unknown, kind: string): void {
  try {
    call.succeed(decoded(result));
  } catch (error) {
    call.fail(machineFailed(kind, new Failure(`its result cannot be decoded (${(error as Error).message})`)));
  }
}

function unavailable(timeout: number): Error {
  const message = `Too few replicas answered within ${timeout} ms. Check handle.status(), or raise the timeout.`;
  return serviceError('TROUPE_PBFT_UNAVAILABLE', message, { timeout });
}

function outcomeUnknown(why: string, cause?: Error): Error {
  const message = `The command may or may not be applied: ${why}. Before you repeat it, read the state through the same handle.`;
  return serviceError('TROUPE_PBFT_OUTCOME_UNKNOWN', message, {}, cause);
}

function sessionEnded(outcome: PbftOutcome): Error {
  if (outcome.kind !== 'session-expired' || outcome.isGroupReplaced !== true)
    return outcomeUnknown('the replicas evicted the session of this handle');
  return outcomeUnknown('the group has been created again or restored, and no longer has the session of this handle');
}

function machineFailed(kind: string, { message, isSealed }: Failure): Error {
  if (isSealed) return serviceError('TROUPE_PBFT_SEALED', message);
  // The changes that `apply` has made are not undone.
  const errorKind = kind === 'command' ? 'outcome-unknown' : undefined;
  const text = `The machine failed on a ${kind}: ${message}`;
  return serviceError('TROUPE_PBFT_MACHINE_FAILED', text, { reason: message }, undefined, errorKind);
}

/**
 * One entity in memory. It runs calls one at a time on a working state, and keeps the encoded image that the last
 * successful handler left. Handlers do not wait for saves: only their replies and sends do, in `outbox`.
 */

import { actorError, type Context } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import { CallContext } from './context.ts';
import type { EntityType, Handler } from './define-entity.ts';
import { entityError, nameOf } from './errors.ts';
import { gates, OutputGate } from './output-gate.ts';
import { type Answer, Outcome } from './protocol.ts';
import { decodeRecord, decodeValue, encodeValue, type Image, mustFit, type Reminder } from './record.ts';
import { afterFailure, afterFiring, firstDue } from './reminders.ts';
import { answerAgain, remember } from './requests.ts';

const NONE: readonly never[] = [];

/** A call that has arrived. */
export interface Work {
  readonly kind: string | null;
  readonly payload: unknown;
  readonly requestId: string | undefined;
  /** Whether the caller has stopped waiting. */
  isCancelled(): boolean;
  answer(answer: Answer): void;
}

/** A call whose handler has finished. */
export interface Output {
  readonly work: Work;
  readonly answer: Answer;
  readonly sends: readonly (() => void)[];
}

/** What an activation needs from its node. */
export interface Surroundings {
  readonly kernel: BareKernel;
  readonly context: Context | undefined;
  /** Called when the activation has added to its outbox. */
  onOutput(activation: Activation): void;
  /** Opens a stream, and returns its id. */
  openStream(activation: Activation, handler: Handler, payload: unknown): number;
}

export class Activation {
  readonly type: EntityType;
  readonly key: string;
  readonly shard: number;
  readonly epoch: number;
  /** The result of the handlers that have finished. Undefined until the entity is loaded. */
  image: Image | undefined = undefined;
  /** The last image that is known to be durable. */
  saved: Image | undefined = undefined;
  /** Whether `image` is a fresh state after an erase, so that the record must be deleted. */
  isErased = false;
  outbox: Output[] = [];
  /** The calls that `run` has not seen yet. */
  arrived: Work[] = [];
  /** The calls whose handlers are awaiting. */
  awaiting: Work[] = [];
  isSaving = false;
  /** Set when the entity must start no further handler. */
  isClosed = false;
  /** For each open stream, the function that wakes it after a save. */
  streams: Set<() => void> | undefined = undefined;
  usedAt = 0;
  readonly surroundings: Surroundings;
  private state: unknown = undefined;
  private isWriting = false;
  /** The writes that wait for the running one. `next` is in reverse order, and `later` follows it. */
  private blocked: { next: Work[]; later: Work[] } | undefined = undefined;

  constructor(surroundings: Surroundings, type: EntityType, key: string, shard: number, epoch: number) {
    this.surroundings = surroundings;
    this.type = type;
    this.key = key;
    this.shard = shard;
    this.epoch = epoch;
  }

  get kernel(): BareKernel {
    return this.surroundings.kernel;
  }

  /** Whether every call that started has been answered. */
  get isSettled(): boolean {
    return this.awaiting.length === 0 && this.outbox.length === 0 && !this.isSaving;
  }

  /** Whether the entity can be passivated. */
  get isIdle(): boolean {
    return this.arrived.length === 0 && this.isSettled && this.streams === undefined;
  }

  /** Removes and returns the calls that have not started, in order. */
  takeUnstarted(): Work[] {
    const { next = [], later = [] } = this.blocked ?? {};
    this.blocked = undefined;
    return [...next.reverse(), ...later, ...this.arrived.splice(0)];
  }

  /** @throws TROUPE_ENTITY_UNREADABLE, or the error of `init` */
  load(record: Uint8Array | undefined): void {
    this.saved = this.image = record === undefined ? this.fresh() : this.restored(record);
  }

  /** Starts the calls that can run now. */
  run(): void {
    if (this.image === undefined || this.isClosed) return;
    while (this.blocked !== undefined && !this.isWriting) {
      const { blocked } = this;
      if (blocked.next.length === 0) blocked.next = blocked.later.splice(0).reverse();
      const work = blocked.next.pop();
      if (work === undefined) this.blocked = undefined;
      else this.start(work);
    }
    for (const work of this.arrived.splice(0)) this.start(work);
  }

  private start(work: Work): void {
    if (work.isCancelled()) return;
    const handler = work.kind === null ? undefined : this.type.handlers.get(work.kind);
    if (handler !== undefined && handler.mode !== 'write') this.read(work, handler);
    else if (this.isWriting) (this.blocked ??= { next: [], later: [] }).later.push(work);
    else if (work.kind === null) this.fireReminder(work);
    else this.write(work, work.kind, work.payload, undefined);
  }

  private fresh(): Image {
    const state = encodeValue('state', this.type.init(this.key));
    // Decoding gives a copy, in case `init` returned an object that other entities share.
    this.state = decodeValue(state);
    return { state, reminders: NONE, requests: NONE };
  }

  private restored(record: Uint8Array): Image {
    const { name, version, migrate } = this.type;
    try {
      const { version: stored, ...image } = decodeRecord(name, record);
      if (stored > version || (stored < version && migrate === undefined))
        throw new Error(
          `Its state has version ${stored}, but the definition has version ${version}${stored < version ? ' and no migrate function' : ''}.`,
        );
      this.state = decodeValue(image.state);
      if (stored < version) this.state = decodeValue(encodeValue('state', migrate?.(this.state, stored)));
      // Encode it again, so that an unchanged state compares equal.
      return { ...image, state: encodeValue('state', this.state) };
    } catch (cause) {
      const message = `Cannot load ${nameOf(name, this.key)}, and its record was not changed: ${(cause as Error)?.message ?? cause}`;
      throw entityError('TROUPE_ENTITY_UNREADABLE', message, { type: name, key: this.key }, cause);
    }
  }

  private read(work: Work, handler: Handler): void {
    const gate = new OutputGate();
    const { state } = this.image as Image;
    const run =
      handler.mode === 'stream'
        ? () => this.surroundings.openStream(this, handler, work.payload)
        : () => handler.run(decodeValue(state), work.payload, new CallContext(this, { gate }));
    this.invoke(
      work,
      gate,
      run,
      (value) => this.kernel.copy(value, 'reply'),
      () => {},
    );
  }

  private fireReminder(work: Work): void {
    const reminder = firstDue((this.image as Image).reminders, this.now());
    if (reminder === undefined) this.output(work, [Outcome.Value, false], NONE);
    else this.write(work, reminder[1], undefined, reminder);
  }

  private write(work: Work, kind: string, payload: unknown, reminder: Reminder | undefined): void {
    const before = this.image as Image;
    const { requestId } = work;
    const known = requestId === undefined ? undefined : before.requests.find(([id]) => id === requestId);
    if (known !== undefined) return this.output(work, answerAgain(known, this), NONE);
    const gate = new OutputGate();
    const reminders = reminder === undefined ? before.reminders : afterFiring(before.reminders, reminder, this.now());
    const ctx = new CallContext(this, { gate, reminders });
    const run = (): unknown => this.handlerOf(kind).run(this.state, reminder ? decodeValue(reminder[5]) : payload, ctx);
    const commit = (value: unknown): unknown => {
      const reply = reminder === undefined ? this.kernel.copy(value, 'reply') : true;
      const after = ctx.isErased ? this.fresh() : this.changed(before, ctx, requestId, value);
      if (after !== before) this.isErased = ctx.isErased;
      this.image = after;
      this.isWriting = false;
      return reply;
    };
    const rollBack = (err: unknown): void => {
      this.state = decodeValue(before.state);
      this.isWriting = false;
      if (reminder === undefined) return;
      ctx.log.warn({ reminder: reminder[0], err }, 'a reminder failed, and will be retried');
      this.image = { ...before, reminders: afterFailure(before.reminders, reminder, this.now()) };
    };
    this.isWriting = true;
    this.invoke(work, gate, run, commit, rollBack);
  }

  /** Returns the image after a handler, which is `before` itself if nothing changed. */
  private changed(before: Image, ctx: CallContext, requestId: string | undefined, reply: unknown): Image {
    const state = encodeValue('state', this.state);
    const reminders = ctx.reminders as readonly Reminder[];
    if (requestId === undefined && reminders === before.reminders && Buffer.compare(state, before.state) === 0)
      return before;
    const requests = requestId === undefined ? before.requests : remember(before.requests, requestId, reply);
    const after = { state, reminders, requests };
    mustFit(after);
    return after;
  }

  /** Runs a handler behind its gate, and then `commit`. If either throws, `rollBack` runs and the sends are dropped. */
  private invoke(
    work: Work,
    gate: OutputGate,
    run: () => unknown,
    commit: (value: unknown) => unknown,
    rollBack: (error: unknown) => void,
  ): void {
    const failed = (error: unknown): void => {
      gate.isHolding = false;
      rollBack(error);
      this.output(work, [Outcome.Error, error], NONE);
    };
    const returned = (value: unknown): void => {
      gate.isHolding = false;
      let reply: unknown;
      try {
        reply = commit(value);
      } catch (error) {
        return failed(error);
      }
      this.output(work, [Outcome.Value, reply], gate.sends);
    };
    let result: unknown;
    try {
      result = gates.run(gate, run);
    } catch (error) {
      return failed(error);
    }
    if (typeof (result as PromiseLike<unknown> | undefined)?.then !== 'function') return returned(result);
    this.awaiting.push(work);
    const resume = (finish: (value: unknown) => void) => (value: unknown) => {
      const at = this.awaiting.indexOf(work);
      // The entity lost its shard in the meantime, and the call has been answered.
      if (at < 0) return;
      this.awaiting.splice(at, 1);
      finish(value);
      this.run();
    };
    Promise.resolve(result).then(resume(returned), resume(failed));
  }

  private output(work: Work, answer: Answer, sends: Output['sends']): void {
    this.outbox.push({ work, answer, sends });
    this.surroundings.onOutput(this);
  }

  private handlerOf(kind: string): Handler {
    const handler = this.type.handlers.get(kind);
    if (handler !== undefined) return handler;
    throw actorError(
      'TROUPE_UNKNOWN_HANDLER',
      `This version of ${this.type.name} has no handler ${JSON.stringify(kind.slice(0, 64))}.`,
    );
  }

  private now(): number {
    return Math.floor(this.kernel.host.clock.wall());
  }
}

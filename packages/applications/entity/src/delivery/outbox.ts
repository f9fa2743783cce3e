/**
 * The tells of one entity to other entities. They are saved with the handler's changes, sent once that save is durable,
 * and removed when the receiver has saved them. They do not wait for each other: each names its predecessor, and the
 * receiver rejects a gap.
 *
 * A record with an outbox is due at `retryAt`. The reminder clock then wakes the entity, which resends. The same
 * mechanism resumes an outbox after a restart.
 *
 * A handler that no caller would retry may overflow the record, whose messages then move to an attachment. Waiting for
 * the receivers instead would deadlock if one of them asks this entity.
 *
 * New work for a queue or a run in the same PostgreSQL store is not sent. The save adds it to the staging table. Work
 * that does not fit in one save enters the outbox, from which the next saves move it. Handlers and replies wait for that.
 */

import { actorError } from '@troupe/actors';
import { share } from '@troupe/codec';
import { assert } from '@troupe/protocol';
import { pauseAfter, threshold } from '@troupe/protocol/internal';
import { compareSequences, type Extras, type OutboxRow, type Sequence, type StepCall } from '../data/record.ts';
import { nameOf } from '../errors.ts';
import { namespaceOf } from '../namespaces.ts';
import { splitId } from '../routing/placement.ts';
import type { Delivery } from '../routing/protocol.ts';
import { type Request, routerFor } from '../routing/router.ts';
import { Progress } from '../waiting.ts';
import { AttachedTells, STAGED_BYTES_MAX } from './attached-tells.ts';
import { HeldReplies } from './held-replies.ts';
import { ATTACHED_MAX, Outgoing } from './outgoing.ts';
import type { Sender } from './parties.ts';
import { originAfter, type Predecessor } from './request-order.ts';
import { isStaged, StagedTells } from './staged-tells.ts';
import { Fifo } from './work.ts';

/** The most bytes of messages in the record, and in attachments. */
const OUTBOX_BYTES_MAX = { record: 2 ** 21, attached: 2 * ATTACHED_MAX.bytes } as const;
/** Beyond this size, the messages of the record are moved to an attachment. */
const OVERFLOW_BYTES = threshold('entity.outbox.overflowBytes', OUTBOX_BYTES_MAX.record, [64, 512]);
/** The most messages in attachments, and ranges of them in the record, up to which the record may overflow. */
const OVERFLOW_MAX = { messages: ATTACHED_MAX.messages, ranges: 100_000 } as const;
/** Beyond this many unanswered deliveries, further ones wait, so that other callers can still use the router. */
const IN_FLIGHT_MAX = { messages: threshold('entity.outbox.inFlight', 32_768, [2, 5]), bytes: 2 ** 24 } as const;
/** From this size, handlers wait for the outbox to shrink, as long as a message was accepted in the last `stall` ms. */
const BACKPRESSURE = { bytes: threshold('entity.outbox.backpressureBytes', 2 ** 19, [256]), stall: 1_000 } as const;
/** The delay before messages are resent, in milliseconds. It doubles with each failure. */
const RETRY = { min: 50, max: 30_000 } as const;
/** How long after a save pending messages are resumed, if the entity is lost in the meantime. */
export const RECOVERY_DELAY = 2_000;
const DELIVERY_TIMEOUT = 60_000;
const STALE = 'The receiver has seen higher epochs from this shard. Check whether the store was replaced.';

export class Outbox {
  retryAt: number;
  /** The size of the messages in the record. */
  bytes = 0;
  /** The saver takes these with the next change. */
  staged: StagedTells | undefined = undefined;
  replies: HeldReplies | undefined = undefined;
  /** Whether the messages of the record are being written to an attachment. No call starts meanwhile. */
  isMoving = false;
  private readonly activation: Sender;
  /** The last message for each receiver. */
  private readonly tails = new Map<string, Outgoing>();
  /** The messages in the record, oldest first. */
  private readonly inRecord = new Set<Outgoing>();
  private attachedTells: AttachedTells | undefined = undefined;
  private readonly inFlight = { messages: 0, bytes: 0 };
  private backlog: Fifo<Outgoing> | undefined = undefined;
  /** The messages whose status is `staging`, oldest first. */
  private unstaged: Outgoing[] = [];
  /** The first epoch whose messages have only been sent with the store's given id. */
  private readonly namedSince: number;
  /** For each receiver, the last message of an earlier epoch than that. */
  private lastUnnamed: Map<string, Sequence> | undefined = undefined;
  private failures: number;
  private isRetryPending = false;
  private progressAt = 0;
  private isWatchingStall = false;

  constructor(activation: Sender, stored: Extras['outbox']) {
    this.activation = activation;
    this.retryAt = stored?.retryAt ?? 0;
    this.failures = stored?.failures ?? 0;
    this.namedSince = activation.surroundings.hasGivenStoreId ? (stored?.namedSince ?? activation.epoch) : 0;
    if (stored !== undefined && stored.attached === undefined) this.restore(stored.messages.map(fromRow));
  }

  get attached(): AttachedTells {
    return (this.attachedTells ??= new AttachedTells(this.activation.contents.attachments, (to) => this.stages(to)));
  }

  /** Completes the loading of an outbox that has attachments. */
  async load({ messages, attached = [] }: NonNullable<Extras['outbox']>): Promise<void> {
    const all = messages.map(fromRow).concat(await this.attached.read(attached));
    this.restore(all.sort((a, b) => compareSequences(a.sequence, b.sequence)));
  }

  get isEmpty(): boolean {
    return this.tails.size === 0;
  }

  /** Whether further saves must add rows to the staging table. */
  get isStaging(): boolean {
    return this.unstaged.length > 0;
  }

  /** Whether handlers should wait, so that a fast sender does not fill the outbox. */
  get isCongested(): boolean {
    if (this.isMoving || this.isStaging || (this.staged?.bytes ?? 0) >= BACKPRESSURE.bytes.value) return true;
    return (
      this.bytes >= BACKPRESSURE.bytes.value &&
      this.activation.kernel.timers.now() - this.progressAt < BACKPRESSURE.stall
    );
  }

  /** Whether a message is waiting for its receipt. */
  get isSending(): boolean {
    return this.inFlight.messages > 0;
  }

  /** Returns whether a receiver has not yet confirmed all of its messages. */
  hasMessagesFor(id: string): boolean {
    return this.tails.has(id);
  }

  /** Returns whether an attachment could take the messages of the record, and this many further bytes. */
  canOverflow(bytes: number): boolean {
    const { bytes: attached = 0, count = 0, rangeCount = 0 } = this.attachedTells ?? {};
    const fits = attached + this.bytes + bytes <= OUTBOX_BYTES_MAX.attached;
    return fits && count < OVERFLOW_MAX.messages && rangeCount < OVERFLOW_MAX.ranges;
  }

  /** Moves the messages of the record to an attachment, if they exceed its limit. */
  moveOverflow(): void {
    if (this.isMoving || this.bytes <= OVERFLOW_BYTES.value) return;
    const { activation } = this;
    this.isMoving = true;
    const onMoved = (): void => {
      this.isMoving = false;
      if (activation.isClosed) return;
      activation.save();
      activation.kernel.current.as(undefined, () => activation.run());
    };
    // A write fails only if the entity has lost its shard.
    this.attached.move([...this.inRecord], (message) => this.removeFromRecord(message)).then(onMoved, () => {});
  }

  /** @throws TROUPE_MAILBOX_FULL */
  mustHaveRoom(bytes: number, isAttached: boolean): void {
    const limit = isAttached ? OUTBOX_BYTES_MAX.attached : OUTBOX_BYTES_MAX.record;
    if ((isAttached ? this.attached.bytes : this.bytes) + bytes <= limit) return;
    const { type, key } = this.activation;
    throw actorError(
      'TROUPE_MAILBOX_FULL',
      `The outbox of ${nameOf(type.name, key)} has ${this.bytes + (this.attachedTells?.bytes ?? 0)} bytes of messages and is full, because its receivers are not accepting messages. The call changed nothing. Try again later.`,
    );
  }

  /** Adds a message, which `send` must be called with after the next save. */
  add(message: Outgoing): void {
    const { epoch, surroundings, kernel } = this.activation;
    assert(message.status === 'unsaved', 'a message to be numbered before it is sent');
    if (message.position === undefined && this.stages(message.to)) {
      message.status = 'removed';
      return (this.staged ??= new StagedTells()).add(this.activation, message.to, message);
    }
    if (this.isEmpty) this.progressAt = kernel.timers.now();
    message.sequence = [epoch, surroundings.nextSerial()];
    if (!message.isRenumbered && (this.stages(message.to) || this.tails.get(message.to)?.status === 'staging')) {
      message.status = 'staging';
      this.unstaged.push(message);
    }
    this.append(message);
  }

  /** Moves as many messages to `staged` as fit in the save that is about to begin. */
  stageNext(): void {
    let count = 0;
    for (const message of this.unstaged) {
      if (count > 0 && (this.staged?.bytes ?? 0) >= STAGED_BYTES_MAX.value) break;
      this.remove(message);
      (this.staged ??= new StagedTells()).add(this.activation, message.to, message);
      count++;
    }
    this.unstaged = this.unstaged.slice(count);
  }

  send(message: Outgoing): void {
    if (message.status === 'removed' || message.status === 'staging') return;
    message.isRepeated = message.status === 'waiting';
    message.status = 'in-flight';
    if (!message.isRepeated && this.mayBeOvertaken(message))
      (this.replies ??= new HeldReplies(this.activation.kernel)).waitFor(message);
    if (this.backlog === undefined && this.canTransmit) this.transmit(message);
    else (this.backlog ??= new Fifo()).push(message);
  }

  /** Sends the messages that are waiting for another attempt. */
  resend(): void {
    this.isRetryPending = false;
    for (const last of this.tails.values())
      for (const message of upTo(last)) if (message.status === 'waiting') this.send(message);
  }

  /** Resends the waiting tells of steps to one receiver, so that the next call follows them. Returns the last one. */
  resendTo(id: string): Predecessor | undefined {
    const last = this.tails.get(id);
    if (last?.status === 'waiting')
      for (const message of upTo(last)) if (message.status === 'waiting') this.send(message);
    return last?.stepCall && [last.kind, last.stepCall[0]];
  }

  /** Adds the stored form. It moves `retryAt` rarely, because each move changes the store's index. */
  writeTo(extras: Extras, now: number): void {
    const attached = this.attachedTells?.ranges();
    if (this.isEmpty) return;
    if (!this.isRetryPending && this.retryAt < now + RECOVERY_DELAY / 2) this.retryAt = now + RECOVERY_DELAY;
    const messages: OutboxRow[] = [];
    for (const { to, kind, sequence, payload, context, stepCall } of this.inRecord) {
      const row = [to, kind, sequence[0], sequence[1], payload, context] as const;
      messages.push(stepCall ? [...row, stepCall] : row);
    }
    const { retryAt, failures, namedSince } = this;
    const stored = { retryAt, failures, messages, ...(namedSince > 0 && { namedSince }) };
    extras.outbox = attached?.length ? { ...stored, attached } : stored;
  }

  /** A tell stays behind those that are already in the outbox, which their receiver stages. */
  private stages(to: string): boolean {
    const { activation } = this;
    return activation.surroundings.kind === 'durable' && isStaged(activation, activation.id, to) && !this.tails.has(to);
  }

  /** Whether a call through a handle takes another path. Within one thread, it follows the message. */
  private mayBeOvertaken({ to }: Outgoing): boolean {
    const { activation } = this;
    const { kernel, id, isClosed } = activation;
    if (namespaceOf(id) !== 'entity' || namespaceOf(to) === 'entity' || isClosed) return false;
    return kernel.index !== 0 || kernel.nodes.remote !== undefined || isStaged(activation, id, to);
  }

  private get canTransmit(): boolean {
    return this.inFlight.messages < IN_FLIGHT_MAX.messages.value && this.inFlight.bytes < IN_FLIGHT_MAX.bytes;
  }

  private transmit(message: Outgoing): void {
    const { to, kind, payload, context, sequence, isRepeated } = message;
    const { kernel, id, surroundings } = this.activation;
    const { type, key } = splitId(to);
    const delivery: Delivery = {
      op: 'deliver',
      from: id,
      store: namespaceOf(to) === namespaceOf(id) ? '' : surroundings.storeIdOf(id),
      unnamedUpTo: sequence[0] < this.namedSince ? this.lastUnnamed?.get(to) : undefined,
      kind,
      payload: share(payload),
      context,
      sequence,
      previous: message.previous?.sequence,
      isRepeated,
    };
    this.inFlight.messages++;
    this.inFlight.bytes += message.size;
    // A run or a queue whose outbox is full cannot make the save that held calls wait for.
    const overtakes = namespaceOf(id) !== 'entity';
    const request = { type, key, kind: null, payload: delivery, timeout: DELIVERY_TIMEOUT, overtakes };
    routerFor(kernel, type)
      .call(message.stepCall ? asStepTell(request, message, message.stepCall) : request)
      .then(
        ({ value }) => this.onAnswer(message, value, undefined),
        (error: unknown) => this.onAnswer(message, 'retry', error),
      );
  }

  private restore(messages: readonly Outgoing[]): void {
    for (const message of messages) {
      message.status = 'waiting';
      if (message.sequence[0] < this.namedSince) (this.lastUnnamed ??= new Map()).set(message.to, message.sequence);
      this.append(message);
    }
  }

  private append(message: Outgoing): void {
    message.previous = this.tails.get(message.to);
    if (message.previous !== undefined) message.previous.next = message;
    this.tails.set(message.to, message);
    if (message.position !== undefined) return this.attached.add(message.position[0], message);
    this.inRecord.add(message);
    this.bytes += message.size;
  }

  /** Removes the messages to a receiver up to and including `last`. */
  private remove(last: Outgoing): readonly Outgoing[] {
    const removed = upTo(last);
    if (last.next === undefined) this.tails.delete(last.to);
    else last.next.previous = undefined;
    for (const message of removed) {
      message.status = 'removed';
      message.next = undefined;
      if (message.position !== undefined) this.attached.delete(message.position[0], message);
      else this.removeFromRecord(message);
    }
    const bytes = this.bytes + (this.attachedTells?.bytes ?? 0);
    assert(this.isEmpty === (bytes === 0), 'the size of an outbox to match its messages');
    return removed;
  }

  private removeFromRecord(message: Outgoing): boolean {
    const wasThere = this.inRecord.delete(message);
    if (wasThere) this.bytes -= message.size;
    return wasThere;
  }

  private onAnswer(message: Outgoing, receipt: unknown, err: unknown): void {
    this.inFlight.messages--;
    this.inFlight.bytes -= message.size;
    if (this.activation.isClosed) return;
    if (message.status !== 'removed') this.onReceipt(message, receipt, err);
    while (this.backlog !== undefined && this.canTransmit) {
      const next = this.backlog.shift();
      if (next === undefined) this.backlog = undefined;
      else if (next.status !== 'removed') this.transmit(next);
    }
  }

  private onReceipt(message: Outgoing, receipt: unknown, err: unknown): void {
    const { activation } = this;
    if (receipt === 'accepted') {
      this.remove(message);
      this.replies?.onAccepted();
      assert(!this.isEmpty || !this.replies?.isHolding, 'an empty outbox to hold no reply');
      this.progressAt = activation.kernel.timers.now();
      if (this.isEmpty) [this.failures, this.isRetryPending] = [0, false];
      activation.kernel.use(Progress).notify();
      activation.saveLater();
      this.resumeHandlers();
    } else if (receipt === 'stale') this.renumber(message);
    else {
      message.status = 'waiting';
      // A receiver that stages its messages is full only until its next save.
      if (err !== undefined || !isStaged(activation, activation.id, message.to)) this.replies?.giveUp();
      if (!this.isRetryPending) this.retryLater(message, err);
    }
  }

  /** Resumes them now, and again when they stop waiting for receivers that make no further progress. */
  private resumeHandlers(): void {
    const { activation } = this;
    const left = this.progressAt + BACKPRESSURE.stall - activation.kernel.timers.now();
    activation.resume();
    if (this.isWatchingStall || this.bytes < BACKPRESSURE.bytes.value || left <= 0) return;
    this.isWatchingStall = true;
    activation.kernel.timers.after(Math.ceil(left), () => {
      this.isWatchingStall = false;
      this.resumeHandlers();
    });
  }

  private renumber(stale: Outgoing): void {
    const { to } = stale;
    this.replies?.giveUp();
    const renewed = this.remove(this.tails.get(to) as Outgoing).map(({ kind, payload, context, position }) =>
      Object.assign(new Outgoing(to, kind, payload, context), { position, isRenumbered: true }),
    );
    for (const each of renewed) this.add(each);
    this.activation.save(() => {
      // Every sequence is stale if a store without an id has replaced one with higher epochs, so back off.
      for (const each of renewed)
        if (stale.isRenumbered && each.status !== 'removed') this.onReceipt(each, 'retry', STALE);
        else this.send(each);
    });
  }

  private retryLater({ to, kind }: Outgoing, err: unknown): void {
    const { activation } = this;
    const delay = pauseAfter(RETRY, this.failures++);
    if (delay >= RECOVERY_DELAY)
      activation.log.warn({ to, kind, err }, 'a message could not be delivered, and will be resent');
    this.isRetryPending = true;
    this.retryAt = activation.now() + delay;
    activation.save();
  }
}

function fromRow([to, kind, epoch, serial, payload, context, stepCall]: OutboxRow): Outgoing {
  const message = new Outgoing(to, kind, payload, context, stepCall);
  message.sequence = [epoch, serial];
  return message;
}

/** The step may have sent the tell already, so the receiver recognizes it by its request id. */
function asStepTell(request: Request, { previous }: Outgoing, [requestId, step]: StepCall): Request {
  const { from, kind, payload, context } = request.payload as Delivery;
  const own = { chain: undefined, context: undefined, step };
  const origin = previous?.stepCall ? originAfter(own, [previous.kind, previous.stepCall[0]]) : own;
  return { ...request, payload: { op: 'send', from, kind, payload, context }, requestId, origin };
}

/** Returns the messages to one receiver that end with `last`, oldest first. */
function upTo(last: Outgoing): Outgoing[] {
  const messages = [last];
  for (let each = last.previous; each !== undefined; each = each.previous) messages.push(each);
  return messages.reverse();
}

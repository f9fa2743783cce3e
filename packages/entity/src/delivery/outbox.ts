/**
 * The tells of one entity to other entities. They are saved with the handler's changes, sent once that save is durable,
 * and removed when the receiver has saved them. They do not wait for each other: each names its predecessor, and the
 * receiver rejects a gap.
 *
 * A record with an outbox is due at `retryAt`. The reminder clock then wakes the entity, which resends. The same
 * mechanism resumes an outbox after a restart.
 */

import { actorError, type MessageContext } from '@troupe/actors';
import { share } from '@troupe/codec';
import { assert, assertDefined } from '@troupe/protocol';
import type { Extras, OutboxRow, Sequence } from '../data/record.ts';
import { nameOf } from '../errors.ts';
import { splitId } from '../routing/placement.ts';
import type { Delivery } from '../routing/protocol.ts';
import { routerFor } from '../routing/router.ts';
import type { Sender } from './parties.ts';

/** The most bytes in one message's payload, and in the messages of one handler. */
export const MESSAGE_BYTES_MAX = 2 ** 19;
export const HANDLER_MESSAGE_BYTES_MAX = 3 * 2 ** 19;
const OUTBOX_BYTES_MAX = 2 ** 21;
/** From this size, handlers wait for the outbox to shrink, as long as a message was accepted in the last `stall` ms. */
const BACKPRESSURE = { bytes: 2 ** 19, stall: 1_000 } as const;
/** The delay before messages are resent, in milliseconds. It doubles with each failure. */
const RETRY = { min: 50, max: 30_000 } as const;
/** How long after a save pending messages are resumed, if the entity is lost in the meantime. */
export const RECOVERY_DELAY = 2_000;
const DELIVERY_TIMEOUT = 60_000;

export interface Outgoing {
  /** The receiver's `type/key`. */
  readonly to: string;
  readonly kind: string;
  readonly payload: Uint8Array;
  readonly context: MessageContext | undefined;
  sequence: Sequence;
  /** The message to the same receiver that was last in the outbox when this one was added. */
  previous: Sequence | undefined;
  status: 'unsaved' | 'in-flight' | 'waiting' | 'removed';
}

export function messageSize(
  name: string,
  kind: string,
  payload: Uint8Array,
  context: MessageContext | undefined,
): number {
  const contextSize = context === undefined ? 0 : JSON.stringify(context).length;
  return 16 + Buffer.byteLength(name) + kind.length + payload.length + contextSize;
}

const sizeOf = ({ to, kind, payload, context }: Outgoing): number => messageSize(to, kind, payload, context);

export class Outbox {
  retryAt: number;
  /** The size of all messages. */
  bytes = 0;
  private readonly activation: Sender;
  /** The messages for each receiver, in order. */
  private readonly lanes = new Map<string, Outgoing[]>();
  private failures: number;
  private isRetryPending = false;
  private progressAt = 0;

  constructor(activation: Sender, stored: Extras['outbox']) {
    this.activation = activation;
    this.retryAt = stored?.retryAt ?? 0;
    this.failures = stored?.failures ?? 0;
    for (const [to, kind, epoch, serial, payload, context] of stored?.messages ?? [])
      this.append({ to, kind, payload, context, sequence: [epoch, serial], previous: undefined, status: 'waiting' });
  }

  get isEmpty(): boolean {
    return this.lanes.size === 0;
  }

  /** Whether handlers should wait, so that a fast sender does not fill the outbox. */
  get isCongested(): boolean {
    return (
      this.bytes >= BACKPRESSURE.bytes && this.activation.kernel.timers.now() - this.progressAt < BACKPRESSURE.stall
    );
  }

  /** Whether a message is waiting for its receipt. */
  get isSending(): boolean {
    return this.lanes.values().some((lane) => lane.at(-1)?.status === 'in-flight');
  }

  /** @throws TROUPE_MAILBOX_FULL */
  mustHaveRoom(bytes: number): void {
    if (this.bytes + bytes <= OUTBOX_BYTES_MAX) return;
    const { type, key } = this.activation;
    throw actorError(
      'TROUPE_MAILBOX_FULL',
      `The outbox of ${nameOf(type.name, key)} has reached ${OUTBOX_BYTES_MAX} bytes, because its receivers are not accepting messages. The call changed nothing. Try again later.`,
    );
  }

  /** Adds a message, which `send` must be called with after the next save. */
  add(message: Outgoing): void {
    const { epoch, surroundings, kernel } = this.activation;
    assert(message.status === 'unsaved', 'a message to be numbered before it is sent');
    if (this.isEmpty) this.progressAt = kernel.timers.now();
    message.sequence = [epoch, surroundings.nextSerial()];
    this.append(message);
  }

  send(message: Outgoing): void {
    if (message.status === 'removed') return;
    const isRepeated = message.status === 'waiting';
    message.status = 'in-flight';
    const { to, kind, payload, context, sequence, previous } = message;
    const { kernel, id } = this.activation;
    const { type, key } = splitId(to);
    const delivery: Delivery = {
      op: 'deliver',
      from: id,
      kind,
      payload: share(payload),
      context,
      sequence,
      previous,
      isRepeated,
    };
    routerFor(kernel, type)
      .call({ type, key, kind: null, payload: delivery, requestId: undefined, timeout: DELIVERY_TIMEOUT })
      .then(
        ({ value }) => this.onReceipt(message, value, undefined),
        (error: unknown) => this.onReceipt(message, 'retry', error),
      );
  }

  /** Sends the messages that are waiting for another attempt. */
  resend(): void {
    this.isRetryPending = false;
    for (const lane of this.lanes.values())
      for (const message of lane) if (message.status === 'waiting') this.send(message);
  }

  /** Returns the stored form. It moves `retryAt` rarely, because each move changes the store's index. */
  rows(now: number): NonNullable<Extras['outbox']> {
    if (!this.isRetryPending && this.retryAt < now + RECOVERY_DELAY / 2) this.retryAt = now + RECOVERY_DELAY;
    const messages: OutboxRow[] = [];
    for (const lane of this.lanes.values())
      for (const { to, kind, sequence, payload, context } of lane)
        messages.push([to, kind, sequence[0], sequence[1], payload, context]);
    return { retryAt: this.retryAt, failures: this.failures, messages };
  }

  private append(message: Outgoing): void {
    const lane = this.lanes.get(message.to);
    message.previous = lane?.at(-1)?.sequence;
    if (lane === undefined) this.lanes.set(message.to, [message]);
    else lane.push(message);
    this.bytes += sizeOf(message);
  }

  /** Removes the messages to a receiver up to and including `last`, or all of them. */
  private remove(to: string, last?: Outgoing): readonly Outgoing[] {
    const lane = assertDefined(this.lanes.get(to), 'the receiver of an acknowledged message');
    const removed = lane.splice(0, last === undefined ? lane.length : lane.indexOf(last) + 1);
    if (lane.length === 0) this.lanes.delete(to);
    for (const message of removed) {
      message.status = 'removed';
      this.bytes -= sizeOf(message);
    }
    assert(removed.length > 0, 'an acknowledged message to be in the outbox');
    assert(this.isEmpty === (this.bytes === 0), 'the size of an outbox to match its messages');
    return removed;
  }

  private onReceipt(message: Outgoing, receipt: unknown, err: unknown): void {
    const { activation } = this;
    if (message.status === 'removed' || activation.isClosed) return;
    if (receipt === 'accepted') {
      this.remove(message.to, message);
      this.progressAt = activation.kernel.timers.now();
      if (this.isEmpty) [this.failures, this.isRetryPending] = [0, false];
      activation.saveLater();
      activation.resume();
    } else if (receipt === 'stale') {
      const renewed = this.remove(message.to).map((each): Outgoing => ({ ...each, status: 'unsaved' }));
      for (const each of renewed) this.add(each);
      activation.save(() => {
        for (const each of renewed) this.send(each);
      });
    } else {
      message.status = 'waiting';
      if (!this.isRetryPending) this.retryLater(message, err);
    }
  }

  private retryLater({ to, kind }: Outgoing, err: unknown): void {
    const { activation } = this;
    const delay = Math.min(RETRY.min * 2 ** this.failures++, RETRY.max);
    if (delay >= RECOVERY_DELAY)
      activation.log.warn({ to, kind, err }, 'a message could not be delivered, and will be resent');
    this.isRetryPending = true;
    this.retryAt = activation.now() + delay;
    activation.save();
  }
}

/** Extra tracking for a queued message. */
import type { Cell } from '../cell/cell.ts';
import type { MessageContext } from '../nodes/wire.ts';

/** The logical timestamp of a message. */
export interface Postmark {
  /** The index of the sending node. */
  readonly node: number;
  readonly lamport: number;
  /** The times of the send. Empty if the Lamport time is the only number. */
  readonly times: ArrayLike<number>;
}

/**
 * Tracks a queued message that needs more than a sender. For use by hosts. There are four cases:
 *
 * - The host keeps the message's memory until it is handled, so that it can be redelivered if the node crashes.
 * - The message has a logical timestamp.
 * - The message has a context (see `Interceptor`).
 * - The message comes from a timer, which may be cancelled.
 *
 * The object is queued as the message's origin, with the `HELD` flag in the kind, so other messages pay nothing.
 */
export abstract class Held {
  /** The sender: a local actor, a remote actor (as a packed address), or undefined if it is not an actor. */
  readonly origin: Cell | number | undefined;
  /** Whether the message came from another node, so that there is no local sender to throw an overflow error to. */
  readonly isFromElsewhere: boolean;
  /** The logical timestamp, if the system has a clock or tracing. */
  abstract postmark: Postmark | undefined;
  /** The context that the sender attached, if any. */
  context: MessageContext | undefined = undefined;

  constructor(origin: Cell | number | undefined, isFromElsewhere = true) {
    this.origin = origin;
    this.isFromElsewhere = isFromElsewhere;
  }

  /** Whether the message was cancelled and must not be handled. */
  get isTakenBack(): boolean {
    return false;
  }

  /** Called when the handler starts. */
  begin(): void {}

  /**
   * Called when the handler has stashed the message. A crash of the node must not be blamed on it until it is handled
   * again.
   */
  putAside(): void {}

  /** Called when the handler suspends. A crash during another handler must not be blamed on this message. */
  wait(): void {}

  /** Whether this is the oldest message in the lane from that node, and so keeps the lane full. */
  holdsUp(_node: number): boolean {
    return false;
  }

  /** Frees the message's space in the lane before it is handled, so that later messages can arrive. */
  giveWay(): void {}

  /** Called when the handler has finished or the message is dropped. It may be called more than once. */
  end(): void {}
}

/** A queued tell that has a context. It holds no host memory. */
export class TellWithContext extends Held {
  override postmark: Held['postmark'] = undefined;

  constructor(origin: Held['origin'], isFromElsewhere: boolean, context: MessageContext) {
    super(origin, isFromElsewhere);
    this.context = context;
  }
}

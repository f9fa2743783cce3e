/** The queue of outbound frames for a full lane, shared by all hosts. */

import { share } from '@troupe/codec';
import { plainError } from '../diagnostics/plain-error.ts';
import { nodeBusy } from '../errors.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';
import type { ControlMessage } from './control-messages.ts';
import { withPlainErrors } from './departures.ts';
import { FrameType, ITEM, NEWS, TIE } from './wire.ts';

/**
 * The most replies and `TIE` frames queued for a node that reads too slowly, for example while a large tree of actors
 * stops. The limit is high because each frame is smaller than the actor or ask that it refers to.
 */
const ANSWERS_WAITING_MAX = 1 << 20;
/** The most other control frames ("signals"). The watchdog terminates a hung node long before this is reached. */
const SIGNALS_WAITING_MAX = 65_536;
/**
 * Published payloads are not queued beyond this many signals, so that a flood leaves space for streams and other
 * signals.
 */
const NEWS_WAITING_MAX = SIGNALS_WAITING_MAX / 2;
/**
 * Stream items are not queued beyond this many signals, so that a flood leaves space for control requests and their
 * replies.
 */
const ITEMS_WAITING_MAX = (SIGNALS_WAITING_MAX / 4) * 3;

/** The header fields of a frame. */
export interface FrameHead {
  /** The frame type. */
  readonly type: FrameType;
  /** The index of the message kind. For a control frame, it selects the backlog limit. */
  readonly kind: number;
  /** The id of the target actor, or 0. */
  readonly target: number;
  /** The id of the sending actor, or 0. */
  readonly sender: number;
  /** The id that matches an ask with its reply, or 0. */
  readonly correlation: number;
  /** The deadline of an ask, or 0. */
  readonly deadline: Milliseconds;
}

/** A frame in a `Backlog`. */
export interface WaitingFrame extends FrameHead {
  /** A validated copy, which keeps its `move` and `share` markers. */
  readonly payload: unknown;
  /** Metadata that accompanies the payload, such as the chain of callers or a logical timestamp. */
  readonly extra: unknown;
  /** The frame's error has already been reduced to its serializable fields, so there is no further fallback. */
  readonly isBare?: true;
}

/**
 * The frames that found the lane to another node full, oldest first, and the senders that wait for it. For use by
 * hosts, whose lane may be a ring buffer or simulated.
 */
export class Backlog {
  declare private readonly kernel: Kernel;
  declare private readonly node: number;
  /**
   * Whether this is the lane for tells and asks. It needs no limit, because their senders pause. Its frames count as
   * lost if this node exits.
   */
  declare private readonly isData: boolean;
  /** Stored rather than computed, because every send reads it. */
  isEmpty = true;
  private frames: WaitingFrame[] = [];
  /** The number of queued frames that are signals. */
  private signals = 0;
  private pausing: (() => void)[] = [];

  constructor(kernel: Kernel, node: number, isData: boolean) {
    this.kernel = kernel;
    this.node = node;
    this.isData = isData;
  }

  /** Queues a frame. @throws TROUPE_NODE_BUSY if too many replies or signals are queued; TROUPE_VALUE_REFUSED */
  add(
    type: FrameType,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    deadline: Milliseconds,
    payload: unknown,
    extra: unknown,
  ): void {
    const { kernel, isData, frames } = this;
    const isSignal = isSignalFrame(type, kind);
    const most = isSignal ? mostOf(kind) : ANSWERS_WAITING_MAX;
    if (!isData && (isSignal ? this.signals : frames.length - this.signals) >= most)
      throw nodeBusy(kernel.nodeName(this.node), `at most ${most} unread ${isSignal ? 'signals' : 'replies'}`);
    const copy = kernel.copyToSend(payload, isData ? 'payload' : 'value');
    frames.push({ type, kind, target, sender, correlation, deadline, payload: copy, extra });
    if (isSignal) this.signals++;
    this.count(1);
  }

  /** Calls `resume` once, when the backlog is empty. */
  onRoom(resume: () => void): void {
    this.pausing.push(resume);
  }

  /**
   * Sends queued frames until `send` returns false. If `send` throws, the frame is replaced or reported as undelivered,
   * because its sender can no longer catch the error.
   *
   * @returns whether all frames were sent
   */
  drain(send: (frame: WaitingFrame) => boolean): boolean {
    const { frames } = this;
    let done = 0;
    for (const frame of frames) {
      try {
        if (!send(frame)) break;
      } catch (refused) {
        const other = this.insteadOf(frame, refused);
        if (other === undefined) this.undelivered(frame, refused);
        else {
          frames.splice(done + 1, 0, other);
          if (isSignalFrame(other.type, other.kind)) this.signals++;
        }
      }
      if (isSignalFrame(frame.type, frame.kind)) this.signals--;
      done++;
    }
    frames.splice(0, done);
    this.count(-done);
    if (frames.length > 0) return false;
    this.resume();
    return true;
  }

  /** Reports all queued frames as undelivered. Called when the receiving node has exited. */
  giveBack(): void {
    const { frames } = this;
    this.frames = [];
    this.signals = 0;
    this.count(-frames.length);
    for (const frame of frames) this.undelivered(frame);
    this.resume();
  }

  /**
   * Returns a replacement for a frame that was rejected late, because of its size or a `share`d value. An error is
   * replaced by its serializable fields, as on a direct send, unless the message's spec names another replacement.
   */
  private insteadOf(frame: WaitingFrame, refused: unknown): WaitingFrame | undefined {
    const { type, payload, isBare } = frame;
    if (isBare) return undefined;
    if (type === FrameType.Failure) return { ...frame, payload: plainError(payload, refused), isBare: true };
    if (type !== FrameType.Control) return undefined;
    const message = payload as ControlMessage;
    const { control } = this.kernel;
    const other = control.specOf(message.op)?.replace?.(this.node, message, refused);
    if (other !== undefined) return { ...frame, kind: control.specOf(other.op)?.kind ?? 0, payload: other };
    const bare = withPlainErrors(message, refused);
    return bare === undefined ? undefined : { ...frame, payload: bare, isBare: true };
  }

  private undelivered({ type, kind, target, sender, correlation, payload }: WaitingFrame, refused?: unknown): void {
    // Use `share` to avoid another copy, since there is no sender to throw a validation error to.
    const value = type === FrameType.Tell ? share(this.withoutMarks(payload)) : payload;
    const { departures, index } = this.kernel;
    departures.undelivered(index, this.node, type, kind, target, sender, correlation, value, refused);
  }

  /** Removes `move` and `share` markers, so that a dead letter shows the payload as it would have arrived. */
  private withoutMarks(payload: unknown): unknown {
    try {
      return this.kernel.copy(payload, 'payload');
    } catch {
      // A failed attempt to send it has already detached its buffers.
      return undefined;
    }
  }

  private resume(): void {
    const { pausing } = this;
    this.pausing = [];
    for (const resume of pausing) resume();
  }

  private count(frames: number): void {
    this.isEmpty = this.frames.length === 0;
    if (this.isData) (this.kernel.stats[Stat.Waiting] as number) += frames;
  }
}

const isSignalFrame = (type: FrameType, kind: number): boolean => type === FrameType.Control && kind !== TIE;

/** Returns the queue limit for a kind of control frame. */
const mostOf = (kind: number): number =>
  kind === NEWS ? NEWS_WAITING_MAX : kind === ITEM ? ITEMS_WAITING_MAX : SIGNALS_WAITING_MAX;

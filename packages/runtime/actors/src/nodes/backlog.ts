/** The queue of outbound frames for a full lane or a paused actor (see `flow-control.ts`), shared by all hosts. */

import { share } from '@troupe/codec';
import { plainError } from '../diagnostics/plain-error.ts';
import { nodeBusy } from '../errors.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';
import { AS_SENT, payloadSize } from '../mailbox/payload-size.ts';
import type { ControlMessage } from './control-messages.ts';
import { withPlainErrors } from './departures.ts';
import { FrameType, ITEM, NEWS, NO_ACTOR, TIE } from './wire.ts';

/**
 * The most replies and `TIE` frames queued for a node that reads too slowly, for example while a large tree of actors
 * stops. The limit is high because each frame is smaller than the actor or ask that it refers to.
 */
const ANSWERS_WAITING_MAX = 1 << 20;
/** The most other control frames ("signals"). The watchdog terminates a hung node long before this is reached. */
const SIGNALS_WAITING_MAX = 65_536;
/**
 * Stream items are not queued beyond this many signals, so that a flood leaves space for control requests and their
 * replies.
 */
const ITEMS_WAITING_MAX = (SIGNALS_WAITING_MAX / 4) * 3;

/** The most bytes of tells and asks from outside an actor that wait for one lane. The last message may exceed it. */
export const OUTSIDE_BYTES_MAX = 1 << 26;
/** The memory of a waiting message apart from its payload, in bytes. */
const FRAME_BYTES = 256;

/** Returns the size of a message, as it counts toward `OUTSIDE_BYTES_MAX`. */
export const sentBytes = (payload: unknown): number => FRAME_BYTES + payloadSize(payload, OUTSIDE_BYTES_MAX, AS_SENT);

/** The most actors that one node can pause. Messages to further ones block the lane. */
const PAUSED_MAX = 262_144;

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

interface SizedFrame extends WaitingFrame {
  /** The size that counts toward `OUTSIDE_BYTES_MAX`. It is 0 unless this is a tell or an ask from outside an actor. */
  readonly bytes: number;
}

/** The frames for a paused actor, oldest first, and the correlation ids of the asks among them. */
interface SetAside {
  frames: SizedFrame[];
  readonly asks: Set<number>;
}

/**
 * The frames that found the lane to another node full, oldest first, and the senders that wait for it. For use by
 * hosts, whose lane may be a ring buffer, a network connection or simulated.
 *
 * Frames for an actor that the other node has paused are set aside, so that frames for other actors can pass them.
 */
export class Backlog {
  declare private readonly kernel: Kernel;
  declare private readonly node: number;
  /**
   * Whether this is the lane for tells and asks. Actors pause when it is full, and other senders check `accepts`. Its
   * frames count as lost if this node exits.
   */
  declare private readonly isData: boolean;
  declare private readonly onQueued: () => void;
  /** Whether no frame waits for the lane. Stored rather than computed, because every send reads it. */
  isEmpty = true;
  private frames: SizedFrame[] = [];
  /** The total size of `frames`. Frames that are set aside do not count, or a slow actor would affect its neighbours. */
  private bytes = 0;
  /** The numbers of queued frames that have a limit. */
  private queued = { replies: 0, signals: 0 };
  /** By the id of a paused actor. Undefined if there is none. */
  private paused: Map<number, SetAside> | undefined = undefined;
  /** False if no frame is set aside. Every published payload checks it. */
  private hasSetAside = false;
  private waiters: { readonly target: number; readonly resume: () => void }[] = [];

  /** @param onQueued Called when frames that were set aside are queued again. The host must then call `drain`. */
  constructor(kernel: Kernel, node: number, isData: boolean, onQueued = (): void => {}) {
    this.onQueued = onQueued;
    this.kernel = kernel;
    this.node = node;
    this.isData = isData;
  }

  /** Whether no frame is queued or set aside. */
  get isQuiet(): boolean {
    return this.isEmpty && (this.paused?.values().every(({ frames }) => frames.length === 0) ?? true);
  }

  /** Counts the tells that are queued or set aside. */
  countTells(): number {
    return this.allFrames().filter((frame) => frame.type === FrameType.Tell && isMessage(frame)).length;
  }

  /** Returns whether a frame for this actor may go directly into the lane. If not, pass it to `add`. */
  hasRoom(target: number = NO_ACTOR): boolean {
    return this.isEmpty && (this.paused === undefined || !this.paused.has(target));
  }

  /** Returns whether a sender that cannot be paused, because it is not an actor, may send to this actor. */
  accepts(target: number): boolean {
    return this.bytes < OUTSIDE_BYTES_MAX && !this.isPaused(target);
  }

  /** Returns whether the other node has paused this actor. */
  isPaused(target: number): boolean {
    return this.paused?.has(target) === true;
  }

  /** Returns whether an ask waits for its paused target. */
  isSetAside(target: number, correlation: number): boolean {
    return this.paused?.get(target)?.asks.has(correlation) === true;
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
    const { kernel, isData, queued } = this;
    const sort = sortOf(type, kind, target);
    const most = sort === 'replies' ? ANSWERS_WAITING_MAX : kind === ITEM ? ITEMS_WAITING_MAX : SIGNALS_WAITING_MAX;
    if (sort !== 'messages' && queued[sort] >= most)
      throw nodeBusy(kernel.nodeName(this.node), `at most ${most} unread ${sort}`);
    const copy = kernel.copyToSend(payload, isData ? 'payload' : 'value');
    const bytes = isData && sender === NO_ACTOR && target !== NO_ACTOR ? sentBytes(copy) : 0;
    const frame = { type, kind, target, sender, correlation, deadline, payload: copy, extra, bytes };
    if (!this.setAside(frame)) this.enqueue(frame);
    this.countSort(frame, 1);
    this.count(Number(isMessage(frame)));
  }

  /** Calls `resume` once, when `hasRoom(target)` has become true. */
  onRoom(resume: () => void, target: number = NO_ACTOR): void {
    this.waiters.push({ target, resume });
  }

  /** Sets the frames for these actors aside until `resume`. @returns false if too many actors are paused */
  pause(targets: ReadonlySet<number>): boolean {
    if ((this.paused?.size ?? 0) + targets.size > PAUSED_MAX) return false;
    const fresh = new Set(targets.values().filter((target) => !this.isPaused(target)));
    for (const target of fresh) (this.paused ??= new Map()).set(target, { frames: [], asks: new Set() });
    // Frames before a control message, such as a published payload or a snapshot's marker, must stay ahead of it.
    const marker = this.frames.findLastIndex(({ target }) => target === NO_ACTOR);
    this.frames = this.frames.filter((frame, at) => at <= marker || !fresh.has(frame.target) || !this.setAside(frame));
    this.bytes = this.frames.reduce((sum, { bytes }) => sum + bytes, 0);
    this.count(0);
    this.wake();
    return true;
  }

  /** Ends the pause of an actor, and queues its frames. */
  resume(target: number): void {
    const aside = this.paused?.get(target);
    if (aside === undefined) return;
    this.paused?.delete(target);
    if (this.paused?.size === 0) this.paused = undefined;
    this.requeue(aside);
    this.wake();
  }

  /** Ends all pauses. */
  resumeAll(): void {
    for (const target of this.paused?.keys() ?? []) this.resume(target);
  }

  /** Queues the frames that were set aside, so that the next frame arrives after all earlier ones. The pauses continue. */
  requeueAll(): void {
    if (!this.hasSetAside) return;
    this.hasSetAside = false;
    for (const aside of this.paused?.values() ?? []) this.requeue(aside);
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
    let messages = 0;
    for (const frame of frames) {
      try {
        if (!send(frame)) break;
      } catch (refused) {
        const other = this.insteadOf(frame, refused);
        if (other === undefined) this.undelivered(frame, refused);
        else {
          frames.splice(done + 1, 0, other);
          this.countSort(other, 1);
        }
      }
      this.countSort(frame, -1);
      this.bytes -= frame.bytes;
      done++;
      if (isMessage(frame)) messages++;
    }
    frames.splice(0, done);
    this.count(-messages);
    if (frames.length > 0) return false;
    this.wake();
    return true;
  }

  /** Reports all frames as undelivered. Called when the receiving node has exited. */
  giveBack(): void {
    const frames = this.allFrames();
    this.frames = [];
    this.paused = undefined;
    this.queued = { replies: 0, signals: 0 };
    this.bytes = 0;
    this.count(-frames.filter(isMessage).length);
    for (const frame of frames) this.undelivered(frame);
    this.wake();
  }

  private allFrames(): SizedFrame[] {
    return this.frames.concat([...(this.paused?.values() ?? [])].flatMap((aside) => aside.frames));
  }

  private enqueue(frame: SizedFrame): void {
    this.frames.push(frame);
    this.bytes += frame.bytes;
  }

  private setAside(frame: SizedFrame): boolean {
    const aside = this.paused?.get(frame.target);
    if (aside === undefined) return false;
    aside.frames.push(frame);
    if (frame.type === FrameType.Ask) aside.asks.add(frame.correlation);
    this.hasSetAside = true;
    return true;
  }

  private requeue(aside: SetAside): void {
    const { frames } = aside;
    aside.frames = [];
    aside.asks.clear();
    let dropped = 0;
    for (const frame of frames) {
      // Later asks have passed this one, and the receiver relies on ascending correlation ids.
      const correlation = frame.type === FrameType.Ask ? this.kernel.departures.renumber(frame.correlation) : 0;
      if (correlation === undefined) dropped++;
      else this.enqueue(correlation === 0 ? frame : { ...frame, correlation });
    }
    this.count(-dropped);
    if (frames.length > dropped) this.onQueued();
  }

  /**
   * Returns a replacement for a frame that was rejected late, because of its size or a `share`d value. An error is
   * replaced by its serializable fields, as on a direct send, unless the message's spec names another replacement.
   */
  private insteadOf(frame: SizedFrame, refused: unknown): SizedFrame | undefined {
    const { type, payload, isBare } = frame;
    if (isBare) return undefined;
    if (type === FrameType.Failure) return { ...frame, payload: plainError(payload, refused), isBare: true };
    if (type !== FrameType.Control && !(type === FrameType.Tell && frame.target === NO_ACTOR)) return undefined;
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

  private wake(): void {
    if (!this.isEmpty) return;
    const { waiters } = this;
    this.waiters = [];
    for (const waiter of waiters) {
      if (this.isPaused(waiter.target)) this.waiters.push(waiter);
      else waiter.resume();
    }
  }

  private countSort({ type, kind, target }: FrameHead, frames: number): void {
    const sort = sortOf(type, kind, target);
    if (sort !== 'messages') this.queued[sort] += frames;
  }

  private count(messages: number): void {
    this.isEmpty = this.frames.length === 0;
    if (this.isData) (this.kernel.stats[Stat.Waiting] as number) += messages;
  }
}

/** On the data lane, a frame without a target is a control message. */
const isMessage = ({ target }: FrameHead): boolean => target !== NO_ACTOR;

/** Tells, asks and published payloads are messages. They have no limit here, because their senders are slowed down. */
function sortOf(type: FrameType, kind: number, target: number): 'messages' | 'replies' | 'signals' {
  if (type === FrameType.Tell && target === NO_ACTOR && kind === TIE) return 'replies';
  if (type !== FrameType.Control) return type <= FrameType.Ask ? 'messages' : 'replies';
  return kind === NEWS ? 'messages' : kind === TIE ? 'replies' : 'signals';
}

/**
 * Frames that found the way to another node full, oldest first, and the senders that wait for it to have room again. What the
 * way is, a ring or a simulated lane, is the host's matter; what may wait for it, and what becomes of that, is the same.
 */

import { share } from '@troupe/codec';
import { nodeBusy } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import { plainError } from '../plain-error.ts';
import { fromRoot } from '../refused-path.ts';
import { Stat } from '../stats.ts';
import type { ControlMessage, MessageOf } from './control.ts';
import { bareErrors } from './departures.ts';
import { FrameType, ITEM, NEWS, TIE } from './wire.ts';

/**
 * Answers and ties that wait for a node which does not read them, or not as fast as a tree of actors ends. What each is about has
 * taken more memory, here or there.
 */
const ANSWERS_WAITING_MAX = 1 << 20;
/** Signals that do: all other control frames. A node that hangs is ended by its watchdog long before there are so many. */
const SIGNALS_WAITING_MAX = 65_536;
/** Beyond so many no news waits: who publishes a flood leaves room for streams, and for the signals that others wait for. */
const NEWS_WAITING_MAX = SIGNALS_WAITING_MAX / 2;
/** Beyond so many no item of a stream does: a flood of them leaves room for requests and their answers. */
const ITEMS_WAITING_MAX = (SIGNALS_WAITING_MAX / 4) * 3;

/** What stands before the payload of a frame. */
export interface FrameHead {
  readonly type: FrameType;
  readonly kind: number;
  readonly target: number;
  readonly sender: number;
  readonly correlation: number;
  readonly deadline: Milliseconds;
}

export interface WaitingFrame extends FrameHead {
  /** Checked and copied, with the marks of `move` and `share`. */
  readonly payload: unknown;
  readonly extra: unknown;
  /** Its error is but the bones of one that was refused: there is nothing less to send. */
  readonly isBare?: true;
}

export class Backlog {
  declare private readonly kernel: Kernel;
  declare private readonly node: number;
  /** Of tells and asks. Their senders pause, so they need no bound; and they count as lost if they die with this node. */
  declare private readonly isData: boolean;
  /** Each send asks, so it is kept and not reckoned. */
  isEmpty = true;
  private frames: WaitingFrame[] = [];
  /** How many of them are signals. */
  private signals = 0;
  private pausing: (() => void)[] = [];

  constructor(kernel: Kernel, node: number, isData: boolean) {
    this.kernel = kernel;
    this.node = node;
    this.isData = isData;
  }

  /** @throws TROUPE_NODE_BUSY where too many answers or signals wait; TROUPE_VALUE_REFUSED */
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
      throw nodeBusy(kernel.nodeName(this.node), `at most ${most} unread ${isSignal ? 'signals' : 'answers'}`);
    const copy = kernel.copyToSend(payload, isData ? 'payload' : 'value');
    frames.push({ type, kind, target, sender, correlation, deadline, payload: copy, extra });
    if (isSignal) this.signals++;
    this.count(1);
  }

  /** Calls back once, when nothing waits any more. */
  onRoom(resume: () => void): void {
    this.pausing.push(resume);
  }

  /**
   * Sends what waits, until `send` finds no room. The senders are gone, so a frame that is refused after all goes where
   * undelivered ones go.
   *
   * @returns whether all of it went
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

  /** Nobody will read it. */
  giveBack(): void {
    const { frames } = this;
    this.frames = [];
    this.signals = 0;
    this.count(-frames.length);
    for (const frame of frames) this.undelivered(frame);
    this.resume();
  }

  /**
   * What goes in the place of a frame that is refused only now, for what it shares or for its size. Of an item it is the end of
   * its stream, whose reader must not go on past it; an error goes as its bones, as it would have without waiting.
   */
  private insteadOf(frame: WaitingFrame, refused: unknown): WaitingFrame | undefined {
    const { type, payload, isBare } = frame;
    if (isBare) return undefined;
    if (type === FrameType.Failure) return { ...frame, payload: plainError(payload, refused), isBare: true };
    if (type !== FrameType.Control) return undefined;
    if ((payload as ControlMessage).op !== 'stream-item') {
      const bare = bareErrors(payload as ControlMessage, refused);
      return bare === undefined ? undefined : { ...frame, payload: bare, isBare: true };
    }
    const { stream } = payload as MessageOf<'stream-item'>;
    this.kernel.streams.source(stream, this.node)?.cancel();
    const end: MessageOf<'stream-end'> = { op: 'stream-end', stream, error: fromRoot(refused, 'value.value', 'item') };
    return { ...frame, kind: TIE, payload: end };
  }

  private undelivered({ type, kind, target, sender, correlation, payload }: WaitingFrame, refused?: unknown): void {
    // Not to be copied once more: nobody is here at whom a refusal could be thrown.
    const value = type === FrameType.Tell ? share(this.withoutMarks(payload)) : payload;
    const { departures, index } = this.kernel;
    departures.undelivered(index, this.node, type, kind, target, sender, correlation, value, refused);
  }

  /** A dead letter shows what would have arrived. */
  private withoutMarks(payload: unknown): unknown {
    try {
      return this.kernel.copy(payload, 'payload');
    } catch {
      // Its buffers went with an attempt to send it that failed later: nothing is left to show.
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

/** By a control frame's kind. */
const mostOf = (kind: number): number =>
  kind === NEWS ? NEWS_WAITING_MAX : kind === ITEM ? ITEMS_WAITING_MAX : SIGNALS_WAITING_MAX;

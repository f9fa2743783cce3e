/**
 * What arrives from other nodes: frames become messages, questions and answers.
 *
 * Everything is another thread's word. A frame of an unknown type or kind is refused and counted; nothing here throws.
 */

import { RemoteQuestion } from '../ask/pending-ask.ts';
import type { Question } from '../ask/question.ts';
import { Questions } from '../ask/questions.ts';
import { ASK, type Cell, Flag, HELD, KIND_MASK, type Origin } from '../cell.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import type { Held } from '../mailbox/held.ts';
import { Stat } from '../stats.ts';
import { Opening, opensStream } from '../stream/opening.ts';
import { chainFrom } from './control-check.ts';
import { FrameType, NOBODY, packedSender, Verdict } from './wire.ts';

/**
 * What this node takes although mailboxes are full, where the rule is to block: so that one slow actor does not hold up the
 * frames behind for all others. Beyond either bound frames stay where they are, and their senders are slowed. Bytes are
 * those on the wire.
 */
const OVERDRAFT_MESSAGES_MAX = 4_096;
const OVERDRAFT_BYTES_MAX = 1 << 23;
/** Messages beyond even these, to undo rings of actors that wait for one another. */
const ALLOWANCE_MAX = 1 << 16;

interface HeldUp {
  readonly from: number;
  readonly by: Cell;
  readonly goOn: () => void;
}

export class Arrivals {
  declare protected readonly kernel: Kernel;
  /** Asks from other nodes, by node. */
  private readonly questions: (Questions | undefined)[] = [];
  private overdraft = 0;
  private overdraftBytes = 0;
  /** Of the frame that is being offered beyond its mailbox's bound. */
  private offeredBytes: number | undefined = undefined;
  /** How much more than its bound the overdraft may be, until it is paid back. */
  private allowance = 0;
  /** Who sent the last tell: mostly he sends the next, too, and a number of that size is an object. */
  private lastSender = 0;
  private lastFrom = 0;
  private lastOrigin: number | undefined = undefined;
  /** Whose full mailbox holds up which node's frames. */
  private readonly heldUp = new Set<HeldUp>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /**
   * Takes a frame. `Leave` where the mailbox that it is for has no room: it may be taken `beyond` that all the same, or is
   * offered again after `whenRoom`.
   */
  receive(
    from: number,
    type: number,
    kind: number,
    target: number,
    sender: number,
    correlation: number,
    deadline: Milliseconds,
    payload: unknown,
    extra: unknown,
  ): Verdict {
    if (type === FrameType.Tell) return this.tell(from, kind, target, sender, payload);
    if (type === FrameType.Ask) return this.question(from, kind, target, correlation, deadline, payload, extra);
    this.hear(from, type, correlation, payload);
    return Verdict.Taken;
  }

  /** This and the other ways in are closures, for the reason that `Dispatcher.call` is one. */
  private readonly tell = (from: number, kind: number, target: number, sender: number, payload: unknown): Verdict => {
    const { kernel } = this;
    const cell = kernel.refs.exported(target);
    if (cell === undefined || kind >= cell.type.signals || cell.type.streams[kind] === true)
      return this.stray(from, cell, kind, target, sender, payload, this.offeredBytes);
    const origin = this.originOf(from, sender);
    if (!mustWait(cell, kind)) kernel.tellUnattended(cell, kind, payload, origin);
    else if (!this.overdraw(cell)) return Verdict.Leave;
    else cell.enqueue(kind, payload, origin);
    return Verdict.Taken;
  };

  /** What no mailbox holds up. */
  private readonly hear = (from: number, type: number, correlation: number, payload: unknown): void => {
    const { kernel } = this;
    if (type === FrameType.Control) return kernel.control.receive(from, payload);
    if (type !== FrameType.Reply && type !== FrameType.Failure) return this.refuse(from, 'unknown type');
    const ask = kernel.departures.pending.get(correlation);
    // Late: timed out or cancelled meanwhile.
    if (ask === undefined || ask.target.nodeIndex !== from) return;
    if (type === FrameType.Reply) ask.arrived(payload);
    else ask.fail(payload);
  };

  /** Takes a tell whose memory its host keeps: where the verdict is `Held`, until what `hold` made is ended. */
  receiveHeld(
    from: number,
    kind: number,
    target: number,
    sender: number,
    payload: unknown,
    hold: (origin: number | undefined) => Held,
    _extra: unknown,
  ): Verdict {
    const cell = this.kernel.refs.exported(target);
    if (cell === undefined || kind >= cell.type.signals || cell.type.streams[kind] === true)
      return this.stray(from, cell, kind, target, sender, payload, undefined);
    const isFull = mustWait(cell, kind);
    if (isFull && !this.overdraw(cell)) return Verdict.Leave;
    const held = hold(this.originOf(from, sender));
    if (isFull) cell.enqueue(kind | HELD, payload, held);
    else this.kernel.tellUnattended(cell, kind | HELD, payload, held);
    return Verdict.Held;
  }

  /** Offers a frame that was left once more, beyond its mailbox's bound but within this node's. `bytes` is its size. */
  beyond(bytes: number, offer: () => Verdict): Verdict {
    this.offeredBytes = bytes;
    try {
      return offer();
    } finally {
      this.offeredBytes = undefined;
    }
  }

  /** Calls back once, when a frame for this actor that was left should be offered again. */
  whenRoom(from: number, id: number, resume: () => void): void {
    const { kernel } = this;
    if (kernel.snapshots.holdsUp(from)) return kernel.snapshots.whenBegun(resume);
    const cell = kernel.exported(id);
    if (cell === undefined && kernel.recovery.expects(id)) return kernel.recovery.whenKnown(id, resume);
    if (cell === undefined) return kernel.host.turns.soon(resume);
    const heldUp: HeldUp = {
      from,
      by: cell,
      goOn: () => {
        if (this.heldUp.delete(heldUp)) resume();
      },
    };
    this.heldUp.add(heldUp);
    void kernel.admission.roomHere(cell).then(heldUp.goOn);
  }

  /** The actors whose full mailboxes hold up the frames of a node, or whose messages keep the way from there full. */
  holdingUp(from: number): Cell[] {
    const full = [...this.heldUp].filter((heldUp) => heldUp.from === from).map(({ by }) => by);
    return [...full, ...this.filling(from)];
  }

  /** Who waits, while the memory of its messages does: where this node gets them again after a restart. */
  private filling(from: number): Cell[] {
    if (this.kernel.stats[Stat.Held] === 0) return [];
    return [...this.kernel.refs.allExported()].filter(
      (cell) => (cell.flags & WAITING) !== 0 && heldFor(cell).some((held) => held.holdsUp(from)),
    );
  }

  /** Takes frames of a node that wait, over the bound: else nobody in a ring of actors that wait ever went on. */
  letThrough(from: number): void {
    const waiting = [...this.heldUp].filter((heldUp) => heldUp.from === from);
    const filling = this.filling(from);
    if (waiting.length + filling.length === 0) return;
    (this.kernel.stats[Stat.BlockCyclesBroken] as number)++;
    for (const cell of filling) for (const held of heldFor(cell)) held.giveWay();
    this.allowance = Math.min(2 * this.overdraft + 1, ALLOWANCE_MAX);
    for (const { goOn } of waiting) goOn();
  }

  /** An ask of another node that is here, and not answered yet. */
  questionOf(from: number, correlation: number): Question | undefined {
    return this.questions[from]?.open.get(correlation);
  }

  /** Nobody waits for it any more, though it has not come yet. */
  isCancelled(from: number, correlation: number): boolean {
    return this.questions[from]?.isCancelled(correlation) === true;
  }

  /** A frame arrived that could not be understood. */
  refused(
    from: number,
    type: number,
    kind: number,
    target: number,
    correlation: number,
    why: string,
    error: unknown,
  ): void {
    const { kernel } = this;
    this.refuse(from, why, error);
    if (type === FrameType.Reply || type === FrameType.Failure) {
      const ask = kernel.departures.pending.get(correlation);
      if (ask?.target.nodeIndex === from) ask.fail(error ?? new Error(why));
    } else if (type === FrameType.Tell && target !== NOBODY)
      kernel.deadLetters.add(kernel.exported(target)?.ref ?? kernel.deadRef(target), kind, undefined, 'malformed');
    else if (type === FrameType.Ask && correlation !== 0)
      kernel.departures.failure(from, correlation, error ?? new Error(why));
  }

  /** The asker waits no longer. */
  cancel(from: number, correlation: number): void {
    if (!this.of(from).cancel(correlation)) this.kernel.streams.cancelUnread(from, correlation);
  }

  answered(question: RemoteQuestion): void {
    this.questions[question.node]?.open.delete(question.correlation);
  }

  /** The mailbox is within its capacity again. */
  repay(cell: Cell): void {
    const { more } = cell;
    if (more === undefined || more.overdraft === 0) return;
    this.overdraft -= more.overdraft;
    this.overdraftBytes -= more.overdraftBytes;
    more.overdraft = 0;
    more.overdraftBytes = 0;
    if (this.overdraft === 0) this.allowance = 0;
  }

  onNodeDown(node: number): void {
    const questions = this.questions[node]?.open.values() ?? [];
    // Its next life numbers its asks anew.
    this.questions[node] = undefined;
    for (const question of questions) question.cancel(this.kernel.control.nodeDown(node));
  }

  private of(node: number): Questions {
    return (this.questions[node] ??= new Questions());
  }

  private readonly question = (
    from: number,
    kind: number,
    target: number,
    correlation: number,
    deadline: Milliseconds,
    payload: unknown,
    extra: unknown,
  ): Verdict => {
    const { kernel } = this;
    const questions = this.of(from);
    if (questions.takeCancelled(correlation)) return Verdict.Taken;
    // 1. Two asks come as one; 2. their node ends, and one of them is cancelled; 3. the other is answered: to the next life.
    if (questions.open.has(correlation)) {
      this.refuse(from, 'an ask that is open already');
      return Verdict.Taken;
    }
    const cell = kernel.exported(target);
    if (cell === undefined && kernel.recovery.expects(target))
      return this.early(from, kind, target, correlation, deadline, payload, extra);
    const isFull = cell !== undefined && mustWait(cell, kind);
    if (isFull && !this.overdraw(cell)) return Verdict.Leave;
    const opens = opensStream(extra);
    const question = new RemoteQuestion(
      kernel,
      from,
      target,
      correlation,
      deadline,
      chainFrom(opens ? extra.opens : extra),
    );
    questions.add(question);
    if (cell === undefined) question.fail(kernel.dead(kernel.deadRef(target)));
    else if (kind >= cell.type.signals) {
      this.refuse(from, 'unknown kind');
      question.fail(
        actorError(
          'TROUPE_UNKNOWN_HANDLER',
          `Expected a kind below ${cell.type.signals}, got ${kind}: the nodes have loaded different versions of ${cell.type.key}.`,
        ),
      );
    } else {
      const origin =
        opens && cell.type.streams[kind] !== true ? new Opening(kernel, question, kind, () => cell) : question;
      if (isFull) cell.enqueue(kind | ASK, payload, origin);
      else cell.deliver(kind | ASK, payload, origin);
    }
    return Verdict.Taken;
  };

  /** A message of this node that waited until its actor was started again. */
  deliverHeldBack(cell: Cell, { kind, payload, origin }: { kind: number; payload: unknown; origin: Origin }): void {
    if ((kind & KIND_MASK) >= cell.type.signals) {
      if ((kind & ASK) !== 0) (origin as Question).fail(this.kernel.dead(cell.ref));
      else this.kernel.deadLetters.add(cell.ref, kind, payload, 'malformed', origin);
    } else if (mustWait(cell, kind & KIND_MASK)) cell.enqueue(kind, payload, origin);
    else this.kernel.tellUnattended(cell, kind, payload, origin);
  }

  private overdraw(cell: Cell): boolean {
    const bytes = this.offeredBytes;
    if (bytes === undefined || this.overdraft >= OVERDRAFT_MESSAGES_MAX + this.allowance) return false;
    // What is let through to undo a ring of waiting actors may exceed the bytes too: nothing else would ever free them.
    if (this.allowance === 0 && this.overdraftBytes + bytes > OVERDRAFT_BYTES_MAX) return false;
    this.overdraft++;
    this.overdraftBytes += bytes;
    cell.extra.overdraft++;
    cell.extra.overdraftBytes += bytes;
    return true;
  }

  /** An ask for an actor that is to be started again. Whether a stream is meant is for the actor to say, so that one waits. */
  private early(
    from: number,
    kind: number,
    target: number,
    correlation: number,
    deadline: Milliseconds,
    payload: unknown,
    extra: unknown,
  ): Verdict {
    const { kernel, offeredBytes } = this;
    if (offeredBytes === undefined || opensStream(extra)) return Verdict.Leave;
    const question = new RemoteQuestion(kernel, from, target, correlation, deadline, chainFrom(extra));
    if (!kernel.recovery.holdFrom(target, kind | ASK, payload, question, offeredBytes)) return Verdict.Leave;
    this.of(from).add(question);
    return Verdict.Taken;
  }

  /** A tell for an actor that is not here, or that has no such handler. `bytes`: it may be kept for one that is expected. */
  private stray(
    from: number,
    cell: Cell | undefined,
    kind: number,
    target: number,
    sender: number,
    payload: unknown,
    bytes: number | undefined,
  ): Verdict {
    const { kernel } = this;
    if (target === NOBODY) {
      kernel.snapshots.onDataMarker(from, payload);
      return Verdict.Taken;
    }
    const origin = this.originOf(from, sender);
    if (cell === undefined && kernel.recovery.expects(target))
      return bytes !== undefined && kernel.recovery.holdFrom(target, kind, payload, origin, bytes)
        ? Verdict.Taken
        : Verdict.Leave;
    if (cell === undefined)
      kernel.deadLetters.add(kernel.deadRef(target), kind, payload, kernel.absence(target), origin);
    else {
      this.refuse(from, 'unknown kind');
      kernel.deadLetters.add(cell.ref, kind, payload, 'malformed', origin);
    }
    return Verdict.Taken;
  }

  /** Who sent it, as a packed address; 0: nobody that is an actor. */
  private originOf(from: number, sender: number): number | undefined {
    if (sender !== this.lastSender || from !== this.lastFrom) {
      this.lastSender = sender;
      this.lastFrom = from;
      this.lastOrigin = packedSender(from, sender);
    }
    return this.lastOrigin;
  }

  private refuse(from: number, why: string, err?: unknown): void {
    this.kernel.refusals.add('a frame', { from: this.kernel.nodeName(from), why, ...(err !== undefined && { err }) });
  }
}

/** A handler awaits, or the actor is paused. */
const WAITING = Flag.Suspended | Flag.Blocked;

/** What is being handled, and what waits for that. */
function heldFor(cell: Cell): Held[] {
  const held = cell.ctx?.held === undefined ? [] : [cell.ctx.held];
  for (const { kind, origin } of cell.waiting(Number.POSITIVE_INFINITY))
    if ((kind & HELD) !== 0) held.push(origin as Held);
  return held;
}

const mustWait = (cell: Cell, kind: number): boolean =>
  cell.isFull && cell.mailbox.rules[kind] === 'block' && (cell.flags & Flag.Stopped) === 0;

/**
 * Merges the timestamp of each inbound frame into the clock before handling the frame. A frame with a missing or
 * unacceptable timestamp is rejected and counted like any other malformed frame.
 */

import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { Held, Postmark } from '../mailbox/held.ts';
import { Arrivals } from '../nodes/arrivals.ts';
import { FrameType, Verdict } from '../nodes/wire.ts';
import { Causality } from './causality.ts';
import { besideMark, MarkedTell } from './postmark.ts';
import { NO_TIMES, type Times } from './system-clock.ts';

export class StampedArrivals extends Arrivals {
  private readonly causality: Causality;
  /**
   * By node: the Lamport time of the last tell or ask. A frame that is retried after a full mailbox must count as
   * received only once.
   */
  private readonly last: number[] = [];
  /** The postmark of the current frame. */
  private from = 0;
  private lamport = 0;
  private times: Times = NO_TIMES;

  constructor(kernel: Kernel) {
    super(kernel);
    this.causality = Causality.of(kernel) as Causality;
  }

  override receive(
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
    // Logical clocks and traces cover one process.
    if (this.kernel.nodes.isRemote(from))
      return super.receive(from, type, kind, target, sender, correlation, deadline, payload, extra);
    if (!this.open(from, type, kind, target, correlation, extra)) return Verdict.Taken;
    if (type === FrameType.Tell && this.kernel.exported(target) !== undefined) {
      const verdict = super.receiveHeld(from, kind, target, sender, payload, this.marked, besideMark(extra));
      return verdict === Verdict.Held ? Verdict.Taken : verdict;
    }
    const mark: Postmark | undefined =
      type === FrameType.Ask ? { node: from, lamport: this.lamport, times: this.times } : undefined;
    const beside = besideMark(extra);
    const verdict = super.receive(from, type, kind, target, sender, correlation, deadline, payload, beside);
    if (mark !== undefined && verdict === Verdict.Taken) {
      const askRequest = this.askRequestOf(from, correlation);
      if (askRequest !== undefined) this.causality.keep(askRequest, mark);
    }
    return verdict;
  }

  override receiveHeld(
    from: number,
    kind: number,
    target: number,
    sender: number,
    payload: unknown,
    hold: (origin: number | undefined) => Held,
    extra: unknown,
  ): Verdict {
    if (!this.open(from, FrameType.Tell, kind, target, 0, extra)) return Verdict.Taken;
    const { lamport, times } = this;
    const marking = (origin: number | undefined): Held => {
      const held = hold(origin);
      held.postmark = { node: from, lamport, times };
      return held;
    };
    return super.receiveHeld(from, kind, target, sender, payload, marking, besideMark(extra));
  }

  private readonly marked = (origin: number | undefined): Held =>
    new MarkedTell(origin, true, this.from, this.lamport, this.times);

  /** Validates and merges the frame's timestamp. @returns false if it was rejected */
  private open(from: number, type: number, kind: number, target: number, correlation: number, extra: unknown): boolean {
    const { clock, recorder } = this.causality;
    let lamport: unknown = extra;
    let times = NO_TIMES;
    if (typeof extra !== 'number') {
      if (!Array.isArray(extra)) return this.rejectStamp(from, type, kind, target, correlation, 'no logical timestamp');
      lamport = extra[0];
      times = Array.isArray(extra[1]) ? extra[1] : extra;
    }
    const why = clock.refusal(lamport, times, from);
    if (why !== undefined) return this.rejectStamp(from, type, kind, target, correlation, why);
    this.from = from;
    this.lamport = lamport as number;
    this.times = times;
    const isMessage = type <= FrameType.Ask;
    if (isMessage && lamport === this.last[from]) return true;
    clock.receive(this.lamport, times, from);
    recorder?.received(from, type, kind, target, correlation, this.lamport);
    if (isMessage) this.last[from] = this.lamport;
    return true;
  }

  private rejectStamp(
    from: number,
    type: number,
    kind: number,
    target: number,
    correlation: number,
    why: string,
  ): false {
    const node = this.kernel.nodeName(from);
    const error = actorError(
      'TROUPE_STAMP_REFUSED',
      `Node ${this.kernel.name} rejected the timestamp of a message from ${node}: ${why}. Check that both nodes run the same version and that their clocks agree.`,
      { node, why },
    );
    this.refused(from, type, kind, target, correlation, why, error);
    return false;
  }
}

/** Named events that the simulator itself causes, such as faults. */
import type { NodeId } from '@troupe/protocol';
import type { Origin } from '../choices/chooser.ts';
import type { EventDescription } from '../trace.ts';
import { WorldEvent } from './event-queue.ts';

/** A fault, or the end of one. The shrinker may skip it. */
export class FaultAct extends WorldEvent {
  readonly #text: string;
  readonly #node: NodeId | undefined;
  readonly #act: () => void;

  constructor(text: string, node: NodeId | undefined, act: () => void) {
    super();
    this.#text = text;
    this.#node = node;
    this.#act = act;
  }

  get origin(): Origin {
    return 'fault';
  }

  label(): string {
    return this.#node === undefined ? this.#text : `${this.#node} ${this.#text}`;
  }

  describe(): EventDescription {
    return { node: this.#node, kind: 'fault', text: this.#text };
  }

  happen(): void {
    this.#act();
  }
}

export const FAULT_DRAW = 'fault';
/** The prefix of the labels that choose whether a fault hits a packet. The last value means that it does. */
export const PACKET_FAULT = 'packet ';

/** Chooses the next fault. The fault itself is a separate event. */
export class FaultDraw extends FaultAct {
  constructor(act: () => void) {
    super(FAULT_DRAW, undefined, act);
  }

  override describe(): EventDescription {
    return { ...super.describe(), kind: 'other' };
  }
}

/** The end of a fault, which the shrinker may not skip. */
export class FaultEnd extends FaultAct {
  override get origin(): Origin {
    return 'node';
  }
}

/** Simulator bookkeeping, hidden from choosers and traces. */
export class InternalAct extends FaultAct {
  override get isInternal(): boolean {
    return true;
  }
}

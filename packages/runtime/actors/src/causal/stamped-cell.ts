/** The `Cell` of a system with a clock or tracing. It also timestamps messages between local actors. */

import type { AskRequest } from '../ask/ask-request.ts';
import { ASK, Cell, HELD, type Origin } from '../cell/cell.ts';
import { Causality } from './causality.ts';

export class StampedCell extends Cell {
  override deliver(kind: number, payload: unknown, origin: Origin): void {
    const causality = Causality.of(this.kernel);
    // A message from another node already has its timestamp.
    if (causality === undefined || kind >= HELD || typeof origin === 'number')
      return super.deliver(kind, payload, origin);
    if ((kind & ASK) === 0) {
      const sender = origin instanceof Cell ? origin : undefined;
      return super.deliver(kind | HELD, payload, causality.sendHere(sender, this, kind));
    }
    const askRequest = origin as AskRequest;
    if (askRequest.local !== undefined)
      causality.keep(askRequest, causality.sendHere(askRequest.local.caller, this, kind));
    super.deliver(kind, payload, askRequest);
  }
}

/**
 * Numbers the asks in a snapshot, so that the caller's record, the target's record and messages in flight refer to an
 * ask by the same number.
 */

import type { AskRequest } from '../ask/ask-request.ts';
import { type PendingAsk, RemoteAskRequest } from '../ask/pending-ask.ts';
import type { Kernel } from '../kernel/kernel.ts';

/** Local asks have no correlation id, so they are numbered above all correlation ids. */
const LOCAL = 2 ** 32;

export class AskNumbers {
  private readonly index: number;
  private readonly nodes: number;
  private readonly local = new Map<PendingAsk, number>();

  constructor({ index, nodes }: Kernel) {
    this.index = index;
    this.nodes = nodes.count;
  }

  /** Restarts the numbering. */
  reset(): void {
    this.local.clear();
  }

  /** Returns the number of a remote ask, from the caller's node and the correlation id. */
  between(node: number, correlation: number): number {
    return correlation * this.nodes + node;
  }

  of(askRequest: AskRequest): number | undefined {
    if (askRequest instanceof RemoteAskRequest) return this.between(askRequest.node, askRequest.correlation);
    const { local: ask } = askRequest;
    if (ask === undefined) return undefined;
    if (ask.correlation !== 0) return this.between(this.index, ask.correlation);
    let number = this.local.get(ask);
    if (number === undefined) this.local.set(ask, (number = LOCAL + this.local.size));
    return this.between(this.index, number);
  }
}

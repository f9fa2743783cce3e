/**
 * Numbers the asks in a snapshot, so that the caller's record, the target's record and messages in flight refer to an
 * ask by the same number.
 */

import type { AskRequest } from '../ask/ask-request.ts';
import { type PendingAsk, RemoteAskRequest } from '../ask/pending-ask.ts';
import type { Kernel } from '../kernel/kernel.ts';
import type { NodeNumbers } from './node-numbers.ts';

/** Local asks and those of external nodes are numbered above all correlation ids. */
const LOCAL = 2 ** 32;

export class AskNumbers {
  private readonly index: number;
  private readonly nodes: NodeNumbers;
  private readonly local = new Map<AskRequest | PendingAsk, number>();

  constructor({ index }: Kernel, nodes: NodeNumbers) {
    this.index = index;
    this.nodes = nodes;
  }

  /** Restarts the numbering. */
  reset(): void {
    this.local.clear();
  }

  /** Returns the number of a remote ask, from the caller's node and the correlation id. */
  between(node: number, correlation: number): number {
    return correlation * this.nodes.count + (this.nodes.of(node) as number);
  }

  of(askRequest: AskRequest): number | undefined {
    if (askRequest instanceof RemoteAskRequest) {
      const { node, correlation } = askRequest;
      return this.nodes.of(node) === undefined ? this.assign(askRequest) : this.between(node, correlation);
    }
    const { local: ask } = askRequest;
    if (ask === undefined) return undefined;
    return ask.correlation === 0 ? this.assign(ask) : this.between(this.index, ask.correlation);
  }

  private assign(ask: AskRequest | PendingAsk): number {
    const number = this.local.getOrInsertComputed(ask, () => LOCAL + this.local.size);
    return this.between(this.index, number);
  }
}

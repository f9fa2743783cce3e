/** Infers from the broadcasts of a run which node leads, and when a round has ended, without knowing the protocol. */
import type { CoreShape } from '@troupe/protocol';
import type { CoreNode } from './core-node.ts';
import { topicOf } from './message-text.ts';

/** A broadcast begins a new phase if it follows the node's previous one within this time. */
const PHASE_TICKS_MAX = 100;
/** A node that has been reconnected first retransmits, which for this long does not count as leading. */
const REJOIN_TICKS = 200;

export class Broadcasts<S extends CoreShape> {
  /** The sender of the latest broadcast. */
  latestSender: CoreNode<S> | undefined;
  readonly #previous = new Map<CoreNode<S>, { readonly topic: string; readonly at: number }>();
  readonly #reconnectedAt = new Map<CoreNode<S>, number>();

  onReconnect(node: CoreNode<S>): void {
    this.#reconnectedAt.set(node, node.world.now);
  }

  /** Notes the sender of a broadcast. Returns whether it keeps broadcasting, as a leader does. */
  noteSender(from: CoreNode<S>): boolean {
    const isRepeated = this.latestSender === from;
    this.latestSender = from;
    return isRepeated && from.world.now >= (this.#reconnectedAt.get(from) ?? -Infinity) + REJOIN_TICKS;
  }

  /** Notes the topic of a broadcast. Returns whether it begins a new phase. */
  noteTopic(from: CoreNode<S>, message: S['Message']): boolean {
    const [topic, at] = [topicOf(message), from.world.now];
    const previous = this.#previous.get(from);
    this.#previous.set(from, { topic, at });
    return previous !== undefined && previous.topic !== topic && at - previous.at <= PHASE_TICKS_MAX;
  }
}

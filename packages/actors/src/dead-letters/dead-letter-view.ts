/** What a program sees of the messages that reached no handler, on any node. */

import { type Subscription, type SubscriptionOptions, subscription } from '../observers/subscription.ts';
import { mustBeFunction } from '../option.ts';
import type { Ref } from '../ref.ts';
import { type Counters, counterName } from '../stats.ts';
import { type DeadLetter, type DeadLetterReason, REASONS } from './dead-letter.ts';
import type { DeadLetterList } from './dead-letter-list.ts';

export class DeadLetterView {
  private readonly letters: DeadLetterList;
  private readonly counters: () => ReadonlyMap<string, Counters>;

  /** @internal */
  constructor(letters: DeadLetterList, counters: () => ReadonlyMap<string, Counters>) {
    this.letters = letters;
    this.counters = counters;
  }

  /**
   * The newest 1,000 of each node, oldest first. Those of other nodes are here after a moment, at the latest when a `stop`
   * or a `spawn` on their node resolves that was made after them; an ask does not wait for them. They stay when their node ends.
   */
  list(): readonly DeadLetter[] {
    return this.letters.all();
  }

  /**
   * Calls back with each one from now on, of all nodes. One that a listener makes itself, by telling an actor that has stopped,
   * is told after the one that it was called for; where that has no end, 1,000 are, and the others only listed. One that comes
   * back from another node is a letter like any other: whoever always tells the target again there goes on for ever.
   *
   * @returns what ends the subscription
   */
  subscribe(listener: (letter: DeadLetter) => void, options?: SubscriptionOptions): Subscription {
    mustBeFunction('the listener', listener);
    return subscription(() => this.letters.subscribe(listener), options);
  }

  /**
   * Sends letters of the list again, to their old target or to the one given, and takes them off the list. Those for which that
   * one has no handler stay, and so do `malformed` ones whose payload is not known.
   *
   * @returns how many were sent
   * @throws TROUPE_OPTION_INVALID
   */
  replay(select: (letter: DeadLetter) => boolean = () => true, to?: Ref<unknown>): number {
    mustBeFunction('what selects letters', select);
    return this.letters.replay(select, to);
  }

  /** All there ever were, by reason, on all nodes and in all their lives. */
  get counts(): Readonly<Partial<Record<DeadLetterReason, number>>> {
    const counts: Partial<Record<DeadLetterReason, number>> = {};
    for (const counters of this.counters().values())
      for (const reason of Object.keys(REASONS) as DeadLetterReason[]) {
        const count = counters[counterName(REASONS[reason])];
        if (count > 0) counts[reason] = (counts[reason] ?? 0) + count;
      }
    return counts;
  }

  /**
   * Of these, how many never stood in the list: of which only the number is known (`lost-with-node`), which ended with their
   * node before they could be listed, or which were more at once than are kept.
   */
  get unlisted(): number {
    const all = [...this.counters().values()].reduce((sum, { deadLetters }) => sum + deadLetters, 0);
    return all - this.letters.listed;
  }
}

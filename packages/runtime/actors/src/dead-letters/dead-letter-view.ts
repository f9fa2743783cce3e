/** The public interface to dead letters. */

import { mustBeFunction } from '../diagnostics/option.ts';
import { type Counters, counterName } from '../kernel/stats.ts';
import { type Subscription, type SubscriptionOptions, subscription } from '../observers/subscription.ts';
import type { Ref } from '../send/ref.ts';
import { type DeadLetter, type DeadLetterReason, REASONS } from './dead-letter.ts';
import type { DeadLetterList } from './dead-letter-list.ts';

/** The number of letters that `console.log` shows. */
const SHOWN_MAX = 10;

/**
 * Lists, observes and replays messages that were not delivered to a handler, on any node. Available as
 * `system.deadLetters`.
 */
export class DeadLetterView {
  private readonly letters: DeadLetterList;
  private readonly counters: () => ReadonlyMap<string, Counters>;

  /** @internal */
  constructor(letters: DeadLetterList, counters: () => ReadonlyMap<string, Counters>) {
    this.letters = letters;
    this.counters = counters;
  }

  /**
   * Returns the newest 1,000 dead letters of each node, oldest first. They remain after their node exits.
   *
   * Letters from other nodes arrive after a short delay. They are listed by the time a later `stop` or `spawn` on their
   * node resolves, but not necessarily by the time an ask does.
   */
  list(): readonly DeadLetter[] {
    return this.letters.all();
  }

  /**
   * Calls a listener with each new dead letter from any node.
   *
   * If the listener itself causes a dead letter, it is called again after it returns. To break feedback loops this
   * stops after 1,000 letters, and the rest are only listed. The limit does not cover other nodes: a listener that
   * always resends to a stopped remote actor loops forever.
   *
   * @returns A function that cancels the subscription.
   */
  subscribe(listener: (letter: DeadLetter) => void, options?: SubscriptionOptions): Subscription {
    mustBeFunction('the listener', listener);
    return subscription(() => this.letters.subscribe(listener), options);
  }

  /**
   * Resends listed dead letters and removes them from the list. A letter stays if the target has no handler for it, or
   * if it is `malformed` and its payload is unknown.
   *
   * @param select Chooses the letters to resend. Defaults to all.
   * @param to The actor to send them to. Defaults to each letter's original target.
   * @returns The number of letters resent.
   * @throws TROUPE_OPTION_INVALID
   */
  replay(select: (letter: DeadLetter) => boolean = () => true, to?: Ref<unknown>): number {
    mustBeFunction('the select argument', select);
    return this.letters.replay(select, to);
  }

  /** The total number of dead letters by reason, across all nodes and their restarts. */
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
   * The number of dead letters that were counted but never listed. They were `lost-with-node`, their node exited before
   * it reported them, or more occurred at once than are kept.
   */
  get unlisted(): number {
    const all = [...this.counters().values()].reduce((sum, { deadLetters }) => sum + deadLetters, 0);
    return all - this.letters.listed;
  }

  /** Makes `console.log` show the counts and the newest letters. */
  [Symbol.for('nodejs.util.inspect.custom')](
    _depth: number,
    options: { readonly depth?: number | null },
    inspect: (value: unknown, options: object) => string,
  ): string {
    const newest = this.list()
      .slice(-SHOWN_MAX)
      .map(({ target, kind, reason, payload }) => ({ target: `${target}`, kind, reason, payload }));
    const depth = options.depth === null ? null : (options.depth ?? 2) + 2;
    return `DeadLetters ${inspect({ counts: this.counts, newest }, { ...options, depth })}`;
  }
}

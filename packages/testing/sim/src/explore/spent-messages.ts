/**
 * Finds spent messages: in-flight messages that the receiver ignores in its current state and in every state it can
 * reach. States that differ only in spent messages are merged. This preserves every state of the nodes and the
 * observer, whatever faults remain.
 *
 * A node's reachable states are unknown before the search. A message is therefore assumed spent until a step leads to a
 * state in which it has an effect. The search is then stale (`isStale`) and restarts with the new knowledge. The final
 * search has seen every step of every node without contradicting an assumption.
 *
 * In partial-order terms, this is a persistent set of one delivery that commutes with all future steps of its node.
 */
import type { CoreShape } from '@troupe/protocol';
import type { LocalState } from './local-state.ts';
import type { Stepper } from './stepper.ts';

/** What is known about spent messages in one state of a node. */
export class MessageFacts<S extends CoreShape> {
  /** Whether each envelope is spent in this state. */
  readonly spent = new Map<number, boolean>();
  /** The direct predecessors and successors of this state. */
  readonly before = new Set<LocalState<S>>();
  readonly after = new Set<LocalState<S>>();
}

export class SpentMessages<S extends CoreShape> {
  /** Whether a message that was assumed spent has turned out not to be. */
  isStale = false;
  readonly #stepper: Stepper<S>;

  constructor(stepper: Stepper<S>) {
    this.#stepper = stepper;
  }

  isSpent(local: LocalState<S>, envelope: number): boolean {
    const { spent, after } = factsOf(local);
    const known = spent.get(envelope);
    if (known !== undefined) return known;
    spent.set(envelope, this.#changesNothing(local, envelope));
    for (const next of after) if (!this.isSpent(next, envelope)) this.#refute(local, envelope);
    return spent.get(envelope) as boolean;
  }

  /** Records a step between two states of a node. */
  follow(from: LocalState<S>, to: LocalState<S>): void {
    const { spent, after } = factsOf(from);
    if (from === to || after.has(to)) return;
    after.add(to);
    factsOf(to).before.add(from);
    for (const [envelope, isSpent] of spent) if (isSpent && !this.isSpent(to, envelope)) this.#refute(from, envelope);
  }

  /** Marks a message as not spent in this state and in all states that lead to it. */
  #refute(local: LocalState<S>, envelope: number): void {
    const { spent, before } = factsOf(local);
    if (spent.get(envelope) !== true) return;
    spent.set(envelope, false);
    this.isStale = true;
    for (const earlier of before) this.#refute(earlier, envelope);
  }

  #changesNothing(local: LocalState<S>, envelope: number): boolean {
    // A message to a node that is down is lost.
    if (!local.situation.isUp) return true;
    const [outcome, ...others] = this.#stepper.deliver(local, envelope);
    if (outcome === undefined || others.length > 0 || outcome.sends !== 0 || outcome.told !== 0) return false;
    return this.#stepper.local(local.node, outcome.to) === local;
  }
}

function factsOf<S extends CoreShape>(local: LocalState<S>): MessageFacts<S> {
  return (local.facts ??= new MessageFacts());
}

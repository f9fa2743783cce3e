/**
 * Partial-order reduction. Steps on different nodes commute, so one of their orders is enough. If a node cannot receive
 * any new message before its next step, only that node's steps are expanded.
 *
 * Those steps form a persistent set (condition C1): no other node can ever send to the node (`Futures`), the fault
 * budgets are exhausted, and the steps report nothing to the observer. At least one successor must be unexpanded, so
 * that no node is ignored forever (condition C3 for breadth-first search).
 *
 * The reduction preserves all terminal states and all states of each individual node. It therefore decides `finally`,
 * the properties in `exploration.local`, and whether a step throws. It skips some combinations of node states.
 *
 * @paper Clarke, Grumberg, Peled: Model checking, ch. 10; Godefroid: Partial-order methods (1996); Bošnački, Holzmann:
 * Improving Spin's partial-order reduction for breadth-first search (2005)
 */
import type { CoreShape } from '@troupe/protocol';
import type { Futures } from './futures.ts';
import type { Outcome } from './local-state.ts';

export interface ReductionOptions {
  /** Whether there is an observer, which sees the order of occurrences. */
  readonly isObserved: boolean;
  /** Whether `exploration.copies` limits identical messages in flight. */
  readonly countsCopies: boolean;
}

export class Reduction<S extends CoreShape> {
  readonly #futures: Futures<S>;
  readonly #options: ReductionOptions;

  constructor(futures: Futures<S>, options: ReductionOptions) {
    this.#futures = futures;
    this.#options = options;
  }

  /** Returns whether no other node can send to `node` any more. */
  hasNoSenders(node: number, row: Int32Array, nodes: number, made: number): boolean {
    for (let other = 0; other < nodes; other++) {
      if (other !== node && (this.#futures.reach(other, row[other] as number, made) & (1 << node)) !== 0) return false;
    }
    return true;
  }

  /** Returns whether the step commutes with the steps of all other nodes. */
  isIndependent({ sends, told }: Outcome): boolean {
    return !(this.#options.isObserved && told !== 0) && !(this.#options.countsCopies && sends !== 0);
  }
}

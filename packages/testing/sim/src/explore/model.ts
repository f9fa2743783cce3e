/**
 * Abstract models in the style of TLA+, for specifications that are not implemented as cores. They also let the
 * explorer be validated against published state counts.
 */

/** A state machine specification: its initial states, transitions and properties. Check it with `exploreModel`. */
export interface Model<State, Action> {
  /** The name used in reports. */
  readonly name: string;
  /** Returns the initial states. */
  readonly init: () => readonly State[];
  /** Calls `step` with the action and next state of every enabled transition. It must not mutate `state`. */
  readonly steps: (state: State, step: (action: Action, to: State) => void) => void;
  /**
   * Returns a key that is equal exactly for equal states. The default fingerprints the state as plain data, which is
   * slow.
   */
  readonly key?: (state: State) => string | number;
  /**
   * Returns the canonical form of a state, for symmetry reduction. States with the same canonical form count as one.
   * The search continues from the original states.
   */
  readonly representative?: (state: State) => State;
  /** Invariants, checked in every state. */
  readonly always?: ModelProperties<State>;
  /** Conditions that must hold in at least one reachable state. */
  readonly sometimes?: ModelProperties<State>;
  /** Liveness properties, which must hold at some point on every weakly fair path. */
  readonly eventually?: ModelProperties<State>;
  /** Formats a state for traces. */
  readonly show?: (state: State) => string;
  /** Formats an action for traces. Actions with the same text count as one for fairness. */
  readonly showAction?: (action: Action) => string;
}

/**
 * Named checks on a model's state. Each returns `true` if it holds, or else `false` or a description of the problem.
 */
export type ModelProperties<State> = Readonly<Record<string, (state: State) => boolean | string>>;

/**
 * Defines a model for `exploreModel`. Returns its argument, with the types checked.
 *
 * @example
 * ```ts
 * const counter = defineModel<number, string>({
 *   name: 'counter',
 *   init: () => [0],
 *   steps: (count, step) => step('increment', (count + 1) % 4),
 *   always: { 'stays below 4': (count) => count < 4 },
 * });
 * ```
 */
export function defineModel<State, Action>(model: Model<State, Action>): Model<State, Action> {
  return model;
}

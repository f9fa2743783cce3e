/** The state space of a `Model`. States are stored unchanged and looked up by key. */
import { fingerprint } from '@troupe/protocol';
import { evaluateProperty } from '../property-checker.ts';
import { Interner } from './interner.ts';
import type { Model, ModelProperties } from './model.ts';
import type { SpaceProperties, SpaceProperty, StateSpace, TraceStep, Visit } from './state-space.ts';
import { CheckedStates, layoutOf, VariantInterner } from './variants.ts';

export class ModelSpace<State, Action> implements StateSpace {
  readonly properties: SpaceProperties;
  readonly #model: Model<State, Action>;
  readonly #key: (state: State) => string | number;
  readonly #states: State[] = [];
  readonly #numbers = new Map<string | number, number>();
  readonly #obligations = new Interner<undefined>();
  /** A model with its own `key` or `representative` decides by itself which states are equal. */
  readonly #variants: VariantInterner<State> | undefined;
  readonly #checked = new CheckedStates();
  #expanded = 0;

  constructor(model: Model<State, Action>, isExact: boolean) {
    this.#model = model;
    if ((model.key ?? model.representative) === undefined)
      this.#variants = new VariantInterner<State>({ isExact, contents: fingerprint, layout: layoutOf });
    const key = model.key ?? fingerprint;
    const { representative } = model;
    this.#key = representative === undefined ? key : (state) => key(representative(state));
    this.properties = {
      always: this.#properties(model.always),
      finally: new Map(),
      sometimes: this.#properties(model.sometimes),
      eventually: this.#properties(model.eventually),
    };
  }

  get size(): number {
    return this.#states.length;
  }

  start(): void {
    for (const state of this.#model.init()) this.#meet(state);
  }

  dependsOnLayout(): boolean {
    const variants = this.#variants;
    if (!variants?.others.length) return false;
    const successorsOf = (state: State): string => {
      const numbers = new Set<number>();
      this.#model.steps(state, (_action, to) => numbers.add(this.#meet(to)));
      return [...numbers].sort().join();
    };
    for (const [number, variant] of variants.others)
      if (number < this.#expanded && successorsOf(variant) !== successorsOf(this.#state(number))) return true;
    return this.#checked.dependsOnVariants((state) => variants.variantsOf(state).length > 1);
  }

  expand(from: number, visit: Visit): void {
    this.#expanded = from + 1;
    this.#model.steps(this.#state(from), (_action, to) => visit(this.#meet(to), true));
  }

  viewOf(state: number): number {
    return state;
  }

  /** Fairness applies per action name. */
  fairness(from: number, visit: (to: number, obligation: number) => void): void {
    this.#model.steps(this.#state(from), (action, to) => visit(this.#meet(to), this.#obligation(action)));
  }

  describe(from: number, to: number): TraceStep {
    let words: string | undefined;
    this.#model.steps(this.#state(from), (action, next) => {
      if (words === undefined && this.#meet(next) === to) words = this.#showAction(action);
    });
    return { action: words ?? 'a nondeterministic step', effects: [this.#show(to)] };
  }

  describeStart(state: number): string {
    return this.#show(state);
  }

  undecided(kind: keyof SpaceProperties): string | undefined {
    const isQuotient = this.#model.representative !== undefined;
    return kind === 'eventually' && isQuotient ? 'symmetry reduction merges states' : undefined;
  }

  failureOf(): undefined {
    return undefined;
  }

  #obligation(action: Action): number {
    return this.#obligations.number(this.#showAction(action), () => undefined);
  }

  #meet(state: State): number {
    const key = this.#variants?.number(state) ?? this.#key(state);
    const known = this.#numbers.get(key);
    if (known !== undefined) return known;
    const number = this.#states.length;
    this.#numbers.set(key, number);
    this.#states.push(state);
    return number;
  }

  #state(number: number): State {
    return this.#states[number] as State;
  }

  #show(number: number): string {
    return this.#model.show?.(this.#state(number)) ?? fingerprint(this.#state(number));
  }

  #showAction(action: Action): string {
    return this.#model.showAction?.(action) ?? (typeof action === 'string' ? action : fingerprint(action));
  }

  #properties(given: ModelProperties<State> = {}): ReadonlyMap<string, SpaceProperty> {
    return new Map(
      Object.entries(given).map(([name, holds]) => [
        name,
        this.#checked.property((state, pick) =>
          evaluateProperty(name, holds, this.#variants ? pick(this.#variants.variantsOf(state)) : this.#state(state)),
        ),
      ]),
    );
  }
}

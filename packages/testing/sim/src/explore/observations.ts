/** Interns the observer's values, and caches the result of applying each list of occurrences to each value. */
import { type CoreShape, fingerprint, type NodeId, type Ticks } from '@troupe/protocol';
import { copyValue } from '@troupe/protocol/internal';
import type { Observer, Occurrence } from '../view.ts';
import type { Interner } from './interner.ts';
import { layoutOf, VariantInterner } from './variants.ts';

const NOW = 0 as Ticks;

export class Observations<S extends CoreShape, O> {
  readonly #observer: Observer<S, O> | undefined;
  readonly #told: Interner<readonly Occurrence<S>[]>;
  readonly #observed: VariantInterner<O>;
  /** For each value: the next value's number, keyed by the number of the list of occurrences. */
  readonly #after: Map<number, number>[] = [];

  constructor(
    observer: Observer<S, O> | undefined,
    nodes: readonly NodeId[],
    told: Interner<readonly Occurrence<S>[]>,
    isExact: boolean,
  ) {
    this.#observed = new VariantInterner<O>({ isExact, contents: fingerprint, layout: layoutOf });
    this.#observer = observer;
    this.#told = told;
    this.number(observer?.init(nodes) as O);
  }

  at(number: number): O {
    return this.variantsOf(number)[0];
  }

  variantsOf(number: number): readonly [O, ...O[]] {
    return this.#observed.variantsOf(number);
  }

  get isIntact(): boolean {
    return this.#observed.isIntact;
  }

  number(value: O): number {
    return this.#observed.number(value);
  }

  /** Returns the number of the value that results from applying the occurrences `told` to the value `number`. */
  after(number: number, told: number): number {
    if (told === 0 || this.#observer === undefined) return number;
    const after = (this.#after[number] ??= new Map());
    let next = after.get(told);
    if (next === undefined) after.set(told, (next = this.#apply(this.at(number), told)));
    return next;
  }

  /** Whether a variant of a value leads to another value than the first variant does. */
  dependsOnLayout(): boolean {
    for (const [number, variant] of this.#observed.others)
      for (const [told, next] of this.#after[number] ?? []) if (this.#apply(variant, told) !== next) return true;
    return false;
  }

  #apply(before: O, told: number): number {
    const value = copyValue(before) as O;
    for (const occurrence of this.#told.at(told)) this.#observer?.on(value, occurrence, NOW);
    return this.number(value);
  }
}

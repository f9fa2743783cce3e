/** Interns the observer's values, and caches the result of applying each list of occurrences to each value. */
import { type CoreShape, clonePlain, fingerprint, type NodeId, type Ticks } from '@troupe/protocol';
import type { Observer, Occurrence } from '../view.ts';
import { Interner } from './interner.ts';

const NOW = 0 as Ticks;

interface Observed<O> {
  readonly value: O;
  /** The next value's number, keyed by the number of the list of occurrences. */
  readonly after: Map<number, number>;
}

export class Observations<S extends CoreShape, O> {
  readonly #observer: Observer<S, O> | undefined;
  readonly #told: Interner<readonly Occurrence<S>[]>;
  readonly #observed = new Interner<Observed<O>>();

  constructor(
    observer: Observer<S, O> | undefined,
    nodes: readonly NodeId[],
    told: Interner<readonly Occurrence<S>[]>,
  ) {
    this.#observer = observer;
    this.#told = told;
    this.number(observer?.init(nodes) as O);
  }

  at(number: number): O {
    return this.#observed.at(number).value;
  }

  get isIntact(): boolean {
    return this.#observed.isIntact(({ value }) => fingerprint(value));
  }

  number(value: O): number {
    return this.#observed.number(fingerprint(value), () => ({ value, after: new Map() }));
  }

  /** Returns the number of the value that results from applying the occurrences `told` to the value `number`. */
  after(number: number, told: number): number {
    if (told === 0 || this.#observer === undefined) return number;
    const observed = this.#observed.at(number);
    let next = observed.after.get(told);
    if (next === undefined) {
      const value = clonePlain(observed.value);
      for (const occurrence of this.#told.at(told)) this.#observer.on(value, occurrence, NOW);
      next = this.number(value);
      observed.after.set(told, next);
    }
    return next;
  }
}

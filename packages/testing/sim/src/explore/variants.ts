/**
 * Equal values can differ in layout: the order of keys and entries, and which objects are shared. Most code ignores that, so
 * a first search merges them, and keeps each layout as a variant. It then verifies that every variant gives the same
 * steps and the same results of properties. If one does not, a second search keeps all layouts apart.
 */
import { fingerprint, instanceParts, isInstance } from '@troupe/protocol';
import { ChoiceTree } from './choice-tree.ts';
import { IntList } from './int-list.ts';
import { Interner } from './interner.ts';
import type { SpaceProperty } from './state-space.ts';

/** Describes the layout of plain data. Values with equal fingerprints and layouts cannot be told apart. */
export function layoutOf(root: unknown): string {
  const seen = new Map<object, number>();
  const print = (value: unknown): string => {
    if (typeof value !== 'object' || value === null) return '';
    const known = seen.get(value);
    if (known !== undefined) return `@${known}`;
    seen.set(value, seen.size);
    if (ArrayBuffer.isView(value)) return '';
    if (Array.isArray(value)) return `[${value.map(print)}]`;
    if (value instanceof Set) return `{${Array.from(value, (item) => fingerprint(item) + print(item))}}`;
    if (value instanceof Map)
      return `{${Array.from(value, ([key, item]) => `${fingerprint(key)}${print(key)}:${print(item)}`)}}`;
    if (isInstance(value)) return print(instanceParts(value).data);
    return `{${Object.entries(value).map(([key, item]) => `${key}:${print(item)}`)}}`;
  };
  return print(root);
}

/** Returns a key that differs for values that any code can tell apart. */
export const exactKeyOf = (value: unknown): string => fingerprint(value) + layoutOf(value);

export interface VariantKeys<T> {
  /** Whether values with different layouts get different numbers. */
  readonly isExact: boolean;
  readonly contents: (value: T) => string;
  readonly layout: (value: T) => string;
}

/** Assigns consecutive numbers to values, and collects the variants of each. */
export class VariantInterner<T> {
  /** Every variant but the first of its number, in the order of discovery. */
  readonly others: (readonly [number: number, variant: T])[] = [];
  readonly #keys: VariantKeys<T>;
  readonly #values = new Interner<{ readonly variants: [T, ...T[]]; layouts?: Set<string> }>();

  constructor(keys: VariantKeys<T>) {
    this.#keys = keys;
  }

  get size(): number {
    return this.#values.size;
  }

  /** Whether a sample of the values is unchanged since they were added. */
  get isIntact(): boolean {
    return this.#values.isIntact(({ variants: [first] }) => this.#keyOf(first));
  }

  number(value: T): number {
    const { size } = this;
    const number = this.#values.number(this.#keyOf(value), () => ({ variants: [value] }));
    if (number === size || this.#keys.isExact) return number;
    const entry = this.#values.at(number);
    const layouts = (entry.layouts ??= new Set([this.#keys.layout(entry.variants[0])]));
    const layout = this.#keys.layout(value);
    if (layouts.has(layout)) return number;
    layouts.add(layout);
    entry.variants.push(value);
    this.others.push([number, value]);
    return number;
  }

  /** The first variant is the one from which the search continues. */
  variantsOf(number: number): readonly [T, ...T[]] {
    return this.#values.at(number).variants;
  }

  #keyOf(value: T): string {
    const { isExact, contents, layout } = this.#keys;
    return isExact ? contents(value) + layout(value) : contents(value);
  }
}

/** Picks one of the variants of a value. */
export type PickVariant = <T>(variants: readonly [T, ...T[]]) => T;

export const pickFirst: PickVariant = ([first]) => first;

/** Remembers where properties were checked, to check them again with every combination of the variants that they read. */
export class CheckedStates {
  readonly #checks: (readonly [check: (state: number, pick: PickVariant) => boolean | string, states: IntList])[] = [];

  property(check: (state: number, pick: PickVariant) => boolean | string): SpaceProperty {
    const states = new IntList();
    this.#checks.push([check, states]);
    return (state) => {
      states.push(state);
      return check(state, pickFirst);
    };
  }

  clear(): void {
    for (const [, states] of this.#checks) states.clear();
  }

  /** @param hasVariants spares the states in which nothing can differ */
  dependsOnVariants(hasVariants: (state: number) => boolean): boolean {
    for (const [check, states] of this.#checks)
      for (let index = 0; index < states.length; index++) {
        const state = states.at(index);
        if (hasVariants(state) && differs((pick) => check(state, pick) === true)) return true;
      }
    return false;
  }
}

function differs(holds: (pick: PickVariant) => boolean): boolean {
  const tree = new ChoiceTree();
  const pick: PickVariant = (variants) => variants[tree.choose('variant', variants.length)] ?? variants[0];
  const first = holds(pick);
  while (tree.next()) if (holds(pick) !== first) return true;
  return false;
}

/**
 * Two state-based CRDTs whose `merge` functions can serve as a store's conflict resolver (Shapiro et al., 2011). No function
 * changes its arguments. `writer` is the id that `update` passes to its callback.
 */
import { optionInvalid } from '@troupe/actors';

/** @internal A count for each writer. */
type Counts = ReadonlyMap<string, number>;

/** The state of a {@link pnCounter}. */
export interface PnCounter {
  readonly increments: Counts;
  readonly decrements: Counts;
}

/** The state of an {@link orSet}. */
export interface OrSet<T extends string | number = string> {
  /** The number of additions seen from each writer. */
  readonly seen: Counts;
  /** For each element, the additions that no removal has seen. */
  readonly elements: ReadonlyMap<T, Counts>;
}

const NONE: Counts = new Map();

/**
 * A counter that loses no concurrent increment or decrement. It keeps up to two numbers for each writer.
 *
 * @example
 * const store = await start<PnCounter>(system, { nodes, conflicts: pnCounter.merge });
 * await store.update('visits', (counter, writer) => pnCounter.add(counter, writer, 1));
 * pnCounter.value(await store.get('visits')); // 1
 */
export const pnCounter = {
  /** Returns the counter after adding `amount`, which may be negative. */
  add(counter: PnCounter | undefined, writer: string, amount: number): PnCounter {
    if (!Number.isFinite(amount)) throw optionInvalid('the amount', 'a finite number', amount);
    const { increments, decrements } = counter ?? { increments: new Map(), decrements: new Map() };
    if (amount < 0) return { increments, decrements: plus(decrements, writer, -amount) };
    return { increments: plus(increments, writer, amount), decrements };
  },
  /** Returns the total, which is 0 for an absent key. */
  value(counter: PnCounter | undefined): number {
    return counter === undefined ? 0 : sum(counter.increments) - sum(counter.decrements);
  },
  /** Combines two concurrent states. */
  merge(a: PnCounter, b: PnCounter): PnCounter {
    return { increments: maxima(a.increments, b.increments), decrements: maxima(a.decrements, b.decrements) };
  },
};

/**
 * An observed-remove set of strings or numbers, without tombstones (Bieniusa et al., 2012). If an element is added and
 * removed concurrently, it stays.
 *
 * @example
 * const store = await start<OrSet>(system, { nodes, conflicts: orSet.merge });
 * await store.update('cart', (cart, writer) => orSet.add(cart, writer, 'milk'));
 * orSet.values(await store.get('cart')); // ['milk']
 */
export const orSet = {
  /** Returns the set with the element. */
  add<T extends string | number>(set: OrSet<T> | undefined, writer: string, element: T): OrSet<T> {
    const seen = plus(set?.seen ?? NONE, writer, 1);
    const addition = new Map([[writer, seen.get(writer) as number]]);
    return { seen, elements: new Map(set?.elements).set(element, addition) };
  },
  /** Returns the set without the element. */
  remove<T extends string | number>(set: OrSet<T> | undefined, element: T): OrSet<T> {
    const elements = new Map(set?.elements);
    elements.delete(element);
    return { seen: set?.seen ?? new Map(), elements };
  },
  /** Returns the elements in no particular order. */
  values<T extends string | number>(set: OrSet<T> | undefined): T[] {
    return [...(set?.elements.keys() ?? [])];
  },
  /** Combines two concurrent states. */
  merge<T extends string | number>(a: OrSet<T>, b: OrSet<T>): OrSet<T> {
    const elements = new Map<T, Counts>();
    for (const element of new Set([...a.elements.keys(), ...b.elements.keys()])) {
      const additions = maxima(notRemovedBy(b, a, element), notRemovedBy(a, b, element));
      if (additions.size > 0) elements.set(element, additions);
    }
    return { seen: maxima(a.seen, b.seen), elements };
  },
};

/** Returns the additions in `set` that `other` still has or has never seen. */
function notRemovedBy<T extends string | number>(other: OrSet<T>, set: OrSet<T>, element: T): Counts {
  const kept = other.elements.get(element) ?? NONE;
  const additions = [...(set.elements.get(element) ?? NONE)];
  return new Map(
    additions.filter(([writer, count]) => kept.get(writer) === count || count > (other.seen.get(writer) ?? 0)),
  );
}

function plus(counts: Counts, writer: string, amount: number): Counts {
  return new Map(counts).set(writer, (counts.get(writer) ?? 0) + amount);
}

function maxima(a: Counts, b: Counts): Counts {
  const result = new Map(a);
  for (const [writer, count] of b) result.set(writer, Math.max(count, a.get(writer) ?? 0));
  return result;
}

function sum(counts: Counts): number {
  return counts.values().reduce((total, count) => total + count, 0);
}

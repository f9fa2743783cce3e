/**
 * The causal order of a history: the transitive closure of program order and reads-from.
 *
 * It is stored as vector clocks with one entry per chain, so testing whether one access precedes another is O(1).
 */

import { TroupeError } from '@troupe/protocol';
import type { Digraph } from '../graph/digraph.ts';
import type { Accesses } from './accesses.ts';

export class VectorClocks {
  readonly #accesses: Accesses;
  /** For each access and chain, the number of the chain's accesses that precede or equal the access. */
  readonly #clocks: Int32Array;

  /** The graph must be acyclic. @throws TROUPE_CHECK_UNDECIDED if the clocks do not fit in memory. */
  constructor(accesses: Accesses, graph: Digraph) {
    this.#accesses = accesses;
    this.#clocks = clocksFor(graph.nodes, accesses.chains);
    this.#fill(graph);
  }

  /** Returns the number of the chain's accesses that precede or equal `access`. */
  seen(access: number, chain: number): number {
    return this.#clocks[access * this.#accesses.chains + chain]!;
  }

  precedes(earlier: number, later: number): boolean {
    const { chain, place } = this.#accesses.accesses[earlier]!;
    return earlier !== later && this.seen(later, chain) > place;
  }

  #fill({ nodes, offsets, targets }: Digraph): void {
    const { accesses, chains } = this.#accesses;
    const clocks = this.#clocks;
    const waiting = new Int32Array(nodes);
    for (const target of targets) waiting[target]!++;
    const ready: number[] = [];
    for (let node = 0; node < nodes; node++) if (waiting[node] === 0) ready.push(node);
    for (let node = ready.pop(); node !== undefined; node = ready.pop()) {
      const own = accesses[node]!;
      clocks[node * chains + own.chain] = own.place + 1;
      for (let edge = offsets[node]!; edge < offsets[node + 1]!; edge++) {
        const target = targets[edge]!;
        for (let chain = 0; chain < chains; chain++) {
          const known = clocks[node * chains + chain]!;
          if (known > clocks[target * chains + chain]!) clocks[target * chains + chain] = known;
        }
        if (--waiting[target]! === 0) ready.push(target);
      }
    }
  }
}

function clocksFor(accesses: number, chains: number): Int32Array {
  try {
    return new Int32Array(accesses * chains);
  } catch (cause) {
    throw new TroupeError(
      'TROUPE_CHECK_UNDECIDED',
      `Not enough memory for the causal order of ${accesses} operations across ${chains} processes and indeterminate writes. Record the history with fewer processes.`,
      { cause, data: { accesses, chains } },
    );
  }
}

/** The writes to each key, grouped by chain and in chain order. */
export class WriteIndex {
  readonly #byKey: readonly Map<number, { readonly places: number[]; readonly writes: number[] }>[];

  constructor({ accesses, keys }: Accesses) {
    this.#byKey = keys.map(() => new Map());
    accesses.forEach(({ isWrite, key, chain, place }, number) => {
      if (!isWrite) return;
      const chains = this.#byKey[key]!;
      if (!chains.has(chain)) chains.set(chain, { places: [], writes: [] });
      const { places, writes } = chains.get(chain)!;
      places.push(place);
      writes.push(number);
    });
  }

  /** Yields each chain's last write to `key` that causally precedes `access`. */
  *lastBefore(access: number, key: number, clocks: VectorClocks): Generator<number> {
    for (const [chain, { places, writes }] of this.#byKey[key]!) {
      const count = countBelow(places, clocks.seen(access, chain));
      const last = writes[count - 1] === access ? writes[count - 2] : writes[count - 1];
      if (last !== undefined) yield last;
    }
  }
}

/** Counts the elements below `bound` by binary search. */
function countBelow(sorted: readonly number[], bound: number): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sorted[middle]! < bound) low = middle + 1;
    else high = middle;
  }
  return low;
}

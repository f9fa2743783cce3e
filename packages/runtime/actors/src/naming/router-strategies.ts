/**
 * The strategies by which a router picks a routee. They are deterministic, except that `Random` draws from the host.
 */

import { hashKey, rendezvousScorer } from '@troupe/hash-ring';
import type { Choose } from '../host/host.ts';

/** The properties of a routee that strategies use. */
export interface Candidate {
  /** The same on every node. For a named actor, it is also the same for a replacement with that name. */
  readonly identity: string;
  /** Returns the known or estimated mailbox depth. */
  readonly depth: () => number;
}

export interface Picker {
  /** The position of a strategy that takes the candidates in turn. */
  turn?: number;
  /** Picks from a non-empty list. `key` is set only for consistent hashing. */
  pick<C extends Candidate>(candidates: readonly C[], key: string | undefined): C;
}

export class RoundRobin implements Picker {
  turn = 0;

  pick<C extends Candidate>(candidates: readonly C[]): C {
    // Apply the modulo on each pick, because the list may have changed.
    const at = this.turn % candidates.length;
    this.turn = at + 1;
    return candidates[at] as C;
  }

  /** Returns the next available candidate, without inspecting those after it. */
  next<C extends Candidate>(candidates: readonly C[], isAvailable: (candidate: C) => boolean): C | undefined {
    for (let left = candidates.length; left > 0; left--) {
      const candidate = this.pick(candidates);
      if (isAvailable(candidate)) return candidate;
    }
    return undefined;
  }
}

export class Random implements Picker {
  private readonly choose: Choose;

  constructor(choose: Choose) {
    this.choose = choose;
  }

  pick<C extends Candidate>(candidates: readonly C[]): C {
    return candidates[this.choose('route', candidates.length)] as C;
  }
}

/** Picks the routee with the fewest queued messages, and breaks ties round-robin. */
export class SmallestMailbox implements Picker {
  turn = 0;

  pick<C extends Candidate>(candidates: readonly C[]): C {
    const start = this.turn++ % candidates.length;
    let least = candidates[start] as C;
    let leastDepth = least.depth();
    for (let step = 1; step < candidates.length && leastDepth > 0; step++) {
      const candidate = candidates[(start + step) % candidates.length] as C;
      const depth = candidate.depth();
      if (depth < leastDepth) [least, leastDepth] = [candidate, depth];
    }
    return least;
  }
}

/**
 * Rendezvous hashing: picks the routee with the highest weight for the key. Thaler, Ravishankar, "Using name-based
 * mappings to increase hit rates" (1998).
 *
 * When one of n routees is added or removed, only about 1/n of the keys move. A pick takes O(n) time and needs no ring.
 */
export class ConsistentHash implements Picker {
  private readonly hashes = new WeakMap<Candidate, number>();

  pick<C extends Candidate>(candidates: readonly C[], key = ''): C {
    const score = rendezvousScorer(key);
    let best = candidates[0] as C;
    let bestWeight = -1;
    for (const candidate of candidates) {
      const weight = score(this.hashOf(candidate));
      // Break the rare ties by identity, so that the result does not depend on the order of the list.
      if (weight > bestWeight || (weight === bestWeight && candidate.identity < best.identity))
        [best, bestWeight] = [candidate, weight];
    }
    return best;
  }

  private hashOf(candidate: Candidate): number {
    let hashed = this.hashes.get(candidate);
    if (hashed === undefined) this.hashes.set(candidate, (hashed = hashKey(candidate.identity)));
    return hashed;
  }
}

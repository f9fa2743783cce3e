/** A grow-only counter (G-Counter). Each member counts its own additions, so it also works in a partition. */
import { Refusal } from 'troupe';
import { defineProtocol, protocol } from 'troupe/compose';

type Counts = Map<string, number>;

export const gossip = protocol({
  name: 'gossip',
  init: (): Counts => new Map(),
  reads: {
    counts: (counts) => counts,
    newerThan: (counts, known: Counts) =>
      new Map([...counts].filter(([node, count]) => count > (known.get(node) ?? 0))),
  },
  writes: {
    raise: (counts, by: number, { self }) => counts.set(self, (counts.get(self) ?? 0) + by),
    merge(counts, theirs: Counts) {
      for (const [node, count] of theirs) counts.set(node, Math.max(count, counts.get(node) ?? 0));
    },
  },
  on: {
    *add({ local, tell, others }, by: number) {
      if (!(by > 0)) throw new Refusal(`Expected a positive amount, got ${by}.`);
      tell(others).merge(yield* local.raise(by));
    },
    *read({ local }) {
      return (yield* local.counts()).values().reduce((sum, count) => sum + count, 0);
    },
  },
  timers: {
    // A one-way message can be lost, so members also ask each other.
    antiEntropy: {
      every: 50,
      *run({ local, at, nodes, random }) {
        const missed = yield* at(random(nodes.length)).newerThan(yield* local.counts(), { timeout: 100 });
        if (missed.size > 0) yield* local.merge(missed);
      },
    },
  },
});

export const Gossip = defineProtocol(import.meta, 'Gossip', gossip);

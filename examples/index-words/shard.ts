/**
 * The counts of some pieces, kept only in memory. A shard starts empty, and notifies the ledger before it accepts
 * batches.
 */

import { defineActor, type Ref } from 'troupe';
import { type Ack, addEntries, type Batch, type Entries, type LedgerProtocol } from './protocol.ts';

/** The number of words per chunk of `entries`. */
const CHUNK = 2_048;

export interface ShardSetup {
  readonly shard: number;
  readonly ledger: Ref<LedgerProtocol>;
}

export const Shard = defineActor(import.meta, 'Shard', {
  init: ({ shard, ledger }: ShardSetup) => ({
    shard,
    ledger,
    incarnation: 0,
    /** Pieces whose batches it holds. */
    held: new Set<number>(),
    counts: new Map<string, number>(),
  }),
  hooks: {
    async started(state) {
      state.incarnation = await state.ledger.ask.shardStarts(state.shard);
    },
  },
  on: {
    add({ incarnation, held, counts }, batch: Batch): Ack {
      if (batch.incarnation !== incarnation) return 'outdated';
      if (held.has(batch.piece)) return 'repeat';
      held.add(batch.piece);
      addEntries(counts, batch);
      return 'added';
    },
    async *entries({ incarnation, counts }): AsyncGenerator<Entries> {
      const [words, numbers] = [[...counts.keys()], [...counts.values()]];
      // An empty shard yields once too, to report its incarnation.
      for (let at = 0; at === 0 || at < words.length; at += CHUNK)
        yield { incarnation, words: words.slice(at, at + CHUNK).join(' '), counts: numbers.slice(at, at + CHUNK) };
    },
  },
});

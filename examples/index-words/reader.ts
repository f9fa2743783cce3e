/**
 * Reads pieces and sends each shard its batch, retrying until the shard confirms it. A reader handles one piece at a
 * time, so it has at most one unconfirmed batch per shard.
 */

import { type Context, defineActor, isTroupeError, type Ref } from 'troupe';
import { shardOf } from './identifiers.ts';
import { countPiece } from './piece.ts';
import type { Ack, Batch, LedgerProtocol, Order, ShardProtocol } from './protocol.ts';

/** Milliseconds before a batch is resent. The shard ignores duplicates. */
const ACK_TIMEOUT = 2_000;
/** Milliseconds before the first retry. The delay doubles each time. */
const RETRY_DELAY = 10;
/** After this many retries the reader fails, and its supervisor restarts it. */
const ATTEMPTS_MAX = 10;

export interface ReaderPlace {
  readonly reader: number;
  readonly ledger: Ref<LedgerProtocol>;
  readonly shards: readonly Ref<ShardProtocol>[];
}

export const Reader = defineActor(import.meta, 'Reader', {
  init: (place: ReaderPlace) => ({ ...place }),
  hooks: {
    started({ reader, ledger }, ctx) {
      ledger.tell.readerStarts({ reader, ref: ctx.self });
    },
  },
  on: {
    async read({ reader, ledger, shards }, { piece, shards: lacking }: Order, ctx) {
      const { counts, skipped } = countPiece(piece);
      const batches = split(counts, piece.id, shards.length);
      const delivered = await Promise.all(
        lacking.map((shard) => deliver(shards[shard] as Ref<ShardProtocol>, batches[shard] as Batch, ctx)),
      );
      ledger.tell.report({
        reader,
        piece: piece.id,
        acks: new Map(lacking.map((shard, at) => [shard, (delivered[at] as Delivery).ack])),
        skipped,
        retries: delivered.reduce((sum, { retries }) => sum + retries, 0),
      });
    },
  },
});

function split(counts: ReadonlyMap<string, number>, piece: number, shards: number): Batch[] {
  const batches = Array.from({ length: shards }, () => ({ piece, words: [] as string[], counts: [] as number[] }));
  for (const [word, count] of counts) {
    const batch = batches[shardOf(word, shards)];
    batch?.words.push(word);
    batch?.counts.push(count);
  }
  return batches;
}

interface Delivery {
  readonly ack: Ack;
  readonly retries: number;
}

async function deliver(shard: Ref<ShardProtocol>, batch: Batch, ctx: Context): Promise<Delivery> {
  for (let retries = 0; ; retries++) {
    try {
      return { ack: await shard.ask.add(batch, { timeout: ACK_TIMEOUT }), retries };
    } catch (error) {
      // A TroupeError means that the shard or its node is restarting, or that the reply timed out.
      if (!isTroupeError(error) || retries === ATTEMPTS_MAX) throw error;
      await ctx.sleep(RETRY_DELAY * 2 ** retries);
    }
  }
}

/** Reads one piece at a time and sends its batch to a shard, retrying until the shard answers. */

import { type Context, defineActor, isTroupeError, type Ref } from 'troupe';
import { countPiece } from './piece.ts';
import type { Ack, Batch, LedgerProtocol, Order, ShardProtocol } from './protocol.ts';

/** Milliseconds before a batch is resent. The shard ignores duplicates. */
const ACK_TIMEOUT = 2_000;
/** Milliseconds before the first retry. The delay doubles each time. */
const RETRY_DELAY = 10;
/** After this many retries the reader fails, and its supervisor restarts it. */
const ATTEMPTS_MAX = 10;

export interface ReaderSetup {
  readonly reader: number;
  readonly ledger: Ref<LedgerProtocol>;
  readonly shards: readonly Ref<ShardProtocol>[];
  /** Whether generated files are counted too. */
  readonly isAll: boolean;
}

export const Reader = defineActor(import.meta, 'Reader', {
  init: (setup: ReaderSetup) => ({ ...setup }),
  hooks: {
    started({ reader, ledger }, ctx) {
      ledger.tell.readerStarts({ reader, ref: ctx.self });
    },
  },
  on: {
    async read({ reader, ledger, shards, isAll }, { piece, target }: Order, ctx) {
      const { counts, skipped } = countPiece(piece, isAll);
      const words = [...counts.keys()].join(' ');
      const batch = { piece: piece.id, incarnation: target.incarnation, words, counts: [...counts.values()] };
      const { ack, retries } = await deliver(shards[target.shard] as Ref<ShardProtocol>, batch, ctx);
      ledger.tell.report({ reader, piece: piece.id, target, ack, skipped, retries });
    },
  },
});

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

/** The front of the index. It supervises the shards, routes each document to one, and sends each query to all. */

import { defineActor, isTroupeError, type ProtocolFrom, type RefOf, type Router } from 'troupe';
import { type Document, Shard } from './shard.ts';

export interface Hits {
  readonly ids: string[];
  /** Whether a shard could not answer, because its node was down. */
  readonly isPartial: boolean;
}

export const SearchIndex = defineActor(import.meta, 'SearchIndex', {
  init: (count: number) => ({
    count,
    shards: [] as RefOf<typeof Shard>[],
    byId: undefined as unknown as Router<ProtocolFrom<typeof Shard>>,
  }),
  hooks: {
    async started(state, ctx) {
      // Without `spread`, all shards would share this actor's thread.
      while (state.shards.length < state.count) state.shards.push(await ctx.spawn(Shard, undefined, { spread: true }));
      state.byId = ctx.router(state.shards, { by: 'consistent-hash', key: ({ id }: Document) => id });
    },
  },
  on: {
    // With `ctx.later`, the index takes its next message while the shards work.
    put: ({ byId }, document: Document, ctx) => ctx.later(() => byId.ask.put(document)),
    search: ({ shards }, word: string, ctx) => ctx.later(() => gather(shards, word)),
    nodes: ({ shards }) => shards.map(({ node }) => node),
  },
});

async function gather(shards: readonly RefOf<typeof Shard>[], word: string): Promise<Hits> {
  const answers = await Promise.all(shards.map((shard) => shard.ask.search(word).catch(ignoreLostNode)));
  return { ids: answers.flatMap((ids) => ids ?? []).sort(), isPartial: answers.includes(undefined) };
}

function ignoreLostNode(error: unknown): undefined {
  if (!isTroupeError(error, 'TROUPE_NODE_DOWN')) throw error;
}

/** Followers of a board, each with its own `troupe/client`. */
import { join } from 'node:path';
import { createClient } from 'troupe/client';
import type { Bench } from '../harness/outcome.ts';
import { followersBench } from '../workloads/followers.ts';
import type { gateway } from './troupe.entities.board.ts';

const SERVER = join(import.meta.dirname, 'troupe.entities.board.ts');

export const boardFollowers = (name: 'fan-out-1000' | 'view-1000', cards: number): Promise<Bench> =>
  followersBench(name, SERVER, [String(cards)], async (url, authorization, signal) => {
    const { follow } = createClient<typeof gateway>({
      url: `${url}/api`,
      user: authorization,
      headers: { authorization },
    }).board('team');
    if (name === 'view-1000') {
      const summaries = follow.summary(undefined, { signal });
      await summaries.next();
      return map(summaries, ({ change }) => change);
    }
    return map(follow.events({}, { signal }), ({ event }) => event.change);
  });

async function* map<T>(values: AsyncIterable<T>, convert: (value: T) => number): AsyncGenerator<number> {
  for await (const value of values) yield convert(value);
}

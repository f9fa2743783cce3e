import { expect, it } from 'vitest';
import { SharedLogs } from './shared-logs.ts';

it('reports the failure of a shared read to a follower that was busy meanwhile', async () => {
  const logs = new SharedLogs(async function* (_key, after) {
    if (after === '0') yield { cursor: '1', event: 'only' } as never;
    throw new Error('expired');
  });
  const followers = [0, 1].map(() => logs.follow('a', new AbortController().signal, async () => '0'));
  for (const _item of ['start', 'event']) await Promise.all(followers.map((each) => each.next()));
  for (const each of followers) await expect(each.next()).rejects.toThrow('expired');
}, 3_000);

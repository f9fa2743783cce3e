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

it('keeps only a few large events for a slower follower, which reads the others again', async () => {
  const opened: unknown[] = [];
  const logs = new SharedLogs(async function* (_key, after) {
    opened.push(after);
    for (let at = Number(after) + 1; ; at++) yield { cursor: String(at), event: 'x'.repeat(2 ** 20) } as never;
  });
  const [fast, slow] = [0, 1].map(() => logs.follow('a', new AbortController().signal, async () => '0'));
  for (const _item of ['start', 'event']) await Promise.all([fast?.next(), slow?.next()]);
  for (let count = 0; count < 8; count++) await fast?.next();
  expect((await slow?.next())?.value.cursor).toBe('2');
  expect(opened).toEqual(['0', '1']);
});

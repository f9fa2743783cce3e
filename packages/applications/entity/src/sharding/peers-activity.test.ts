import { expect, it } from 'vitest';
import type { PeerStatus } from './actors.ts';
import { PeersActivity } from './peers-activity.ts';

const statusOf = (version: string) => ({ process: 'a', version, hosts: [], handedOver: [] }) as unknown as PeerStatus;

function rounds(peers: number, statusAt: (second: number) => PeerStatus) {
  let now = 0;
  const activity = new PeersActivity({ now: () => now });
  const seen = { notified: [] as number[], asked: [] as number[] };
  for (let second = 0; second < 100; second++, now += 1_000) {
    if (activity.mustNotify(statusAt(second))) seen.notified.push(second);
    if (activity.mustAsk(peers)) seen.asked.push(second);
  }
  return seen;
}

it('asks less often while idle if there are more peers', () => {
  expect(rounds(2, () => statusOf('1')).asked).toEqual([0, 1, 2, 3, 33, 63, 93]);
  expect(rounds(12, () => statusOf('1')).asked).toEqual([0, 1, 2, 3]);
});

it('notifies its peers of every last change, and asks again after it', () => {
  const { notified, asked } = rounds(12, (second) => statusOf(second < 50 ? '1' : second === 50 ? '2' : '3'));
  expect(notified).toEqual([0, 50, 52]);
  expect(asked).toEqual([0, 1, 2, 3, 50, 51, 52, 53, 54, 55]);
});

import { Rendezvous } from '@troupe/hash-ring';
import { nodeId } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { LoadBalancer, type Member, type MemberStatus } from '../index.ts';

function member(id: string, status: MemberStatus = 'active', role = ''): Member {
  return { id: nodeId(id), status, role, incarnation: 2, joinOrder: 0, metadata: {} };
}

it('rotates over the active members of each role separately', () => {
  const balancer = new LoadBalancer();
  balancer.update(
    [...[...'abc'].map((id) => member(id, id === 'b' ? 'suspect' : 'active', 'web')), member('d', 'active', 'db')],
    0,
  );
  expect(['web', 'db', 'web', 'db', 'web'].map((role) => balancer.pick({ role }).id).join('')).toBe('adcda');
});

it('places keys by rendezvous hashing over the active members', () => {
  const balancer = new LoadBalancer();
  balancer.update([member('a'), member('b', 'failed'), member('c'), member('d')], 0);
  const keys = Array.from({ length: 50 }, (_, index) => `key-${index}`);
  expect(keys.map((key) => balancer.pick({ key }).id)).toEqual(keys.map((key) => new Rendezvous([...'acd']).get(key)));
});

it('counts uptime from the first active view until a graceful leave', () => {
  const balancer = new LoadBalancer();
  const history = [
    [0, 'joining'],
    [100, 'active'],
    [400, 'suspect'],
    [450, 'failed'],
    [600, 'active'],
    [1_100, 'left'],
  ] as const;
  for (const [now, status] of history) balancer.update([member('a', status)], now);
  const expected = { requests: 0, successes: 0, uptime: 800, uptimeRatio: 0.8, lastFailure: 450 };
  expect(balancer.availability(5_000).get('a')).toEqual(expected);
});

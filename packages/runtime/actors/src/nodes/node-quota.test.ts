import { expect, it } from 'vitest';
import type { Kernel } from '../kernel/kernel.ts';
import { NodeQuota } from './node-quota.ts';

const kernel = { index: 0, name: 'main', nodeName: (node: number) => `n${node}` } as unknown as Kernel;
const busy = expect.objectContaining({
  code: 'TROUPE_NODE_BUSY',
  message: expect.stringContaining('Node main has reached its limit: at most 2 names from n1'),
});

it('entries beyond the quota of a node are rejected until it releases one or exits, and each node has its own quota', () => {
  const quota = new NodeQuota(kernel, 'names', 2);
  quota.take(1);
  quota.take(1);
  expect(() => quota.take(1)).toThrow(busy);
  quota.take(2);
  quota.give(1);
  quota.take(1);
  expect(() => quota.take(1)).toThrow(busy);
  quota.clear(1);
  quota.take(1);
  quota.take(1);
  expect(() => quota.take(1)).toThrow(busy);
});

it('the local node has no quota, and releasing more than was taken adds no capacity', () => {
  const quota = new NodeQuota(kernel, 'names', 2);
  for (let i = 0; i < 10; i++) quota.take(0);
  for (let i = 0; i < 10; i++) quota.give(1);
  quota.take(1);
  quota.take(1);
  expect(() => quota.take(1)).toThrow(busy);
});

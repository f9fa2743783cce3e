import { expect, it } from 'vitest';
import { NearCache } from './near-cache.ts';

const entry = { kind: 'found', value: 'value', ttl: Infinity } as const;

it('does not keep the result of a read that an invalidation overtook', async () => {
  const near = new NearCache({ maxEntries: 2, ttl: 100 });
  const reading = near.fill('key', 0, Promise.resolve(entry));
  near.invalidate('key');
  expect([await reading, near.get('key', 0)]).toEqual([entry, undefined]);
});

it('bounds its copies by number and by age', async () => {
  const near = new NearCache({ maxEntries: 2, ttl: 100 });
  for (const key of 'abc') await near.fill(key, 0, Promise.resolve(entry));
  expect([near.get('a', 0), near.get('b', 99), near.get('c', 100)]).toEqual([undefined, entry, undefined]);
});

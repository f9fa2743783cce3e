import { nodeId } from '@troupe/protocol';
import { expect, it, vi } from 'vitest';
import { storeSettings } from './options.ts';
import { Rebalancer } from './rebalancer.ts';

it('ignores a transfer that a restarted member reports after the transition has ended', () => {
  const ask = vi.fn(() => new Promise(() => {}));
  const rebalancer = new Rebalancer({ now: () => 0 } as never, { ask } as never, storeSettings({ nodes: ['a'] }));
  const progress = { kind: 'transfer', epoch: 2, done: 3, total: 3, keys: 0, bytes: 0 } as const;
  rebalancer.begin(2);
  rebalancer.report(nodeId('a'), progress);
  rebalancer.finish();
  rebalancer.report(nodeId('a'), { ...progress, done: 0 });
  expect(rebalancer.progress).toMatchObject({ done: 3, total: 3 });
  expect(ask).not.toHaveBeenCalled();
});

import { expect, it } from 'vitest';
import { Kernel } from '../api/kernel.ts';
import { CHILD_DEFAULTS } from '../supervision/policy.ts';
import { VirtualHost } from '../testkit/virtual-host.ts';
import { ChatterNode } from './core.fixture.ts';

it('a member that lost its records with its node does not participate, even if it starts after recovery has finished', async () => {
  const host = new VirtualHost(1);
  Object.assign(host.transport, { send: () => true });
  const kernel = new Kernel(host, { index: 0, nodes: ['main', 'n1'], firstId: 100, recoverFrom: [1] });
  kernel.nodeUp(1);
  // The member restarts, then its supervisor reports that recovery is done, and only then does its `started` hook run.
  kernel.recovery.whenKnown(7, () => kernel.recovery.done(1));
  const { key, url } = ChatterNode;
  const argument = { group: 'g', options: { self: 'a', nodes: ['a'] } };
  kernel.control.receive(1, {
    op: 'spawn',
    request: 1,
    parent: 1,
    key,
    url,
    argument,
    name: 'g/a',
    policy: CHILD_DEFAULTS,
    id: 7,
  });
  await host.advance(100);
  expect(kernel.recovery.isDone).toBe(true);
  expect(host.logs.map(({ fields }) => fields['err'])).toEqual([
    expect.objectContaining({ code: 'TROUPE_CORE_STORAGE_LOST' }),
  ]);
});

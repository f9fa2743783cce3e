import { expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { Kernel } from '../api/kernel.ts';
import type { Cell } from '../cell/cell.ts';
import { FrameType } from '../nodes/wire.ts';
import type { ActorRef } from '../send/ref.ts';
import { TestSystem } from '../testkit/test-system.ts';
import { VirtualHost } from '../testkit/virtual-host.ts';

const Target = defineActor(import.meta, 'Target', { init: () => ({}), on: {} });

it('monitors set by a node are removed when it exits, and those of other nodes remain', async () => {
  const host = new VirtualHost(1);
  Object.assign(host.transport, { send: () => true });
  const kernel = new Kernel(host, { index: 0, nodes: ['main', 'n1', 'n2'] });
  await using system = new TestSystem(host, kernel, {});
  const target = await system.spawn(Target, undefined, { node: 'main' });
  const cell = (target as unknown as ActorRef).cell as Cell;
  const id = kernel.refs.exportId(cell);
  for (const node of [1, 2]) {
    kernel.nodeUp(node);
    for (const watcher of [5, 6])
      kernel.arrivals.receive(node, FrameType.Control, 0, 0, 0, 0, 0, { op: 'monitor', watcher, id }, undefined);
  }
  expect(cell.cold?.watchers?.size).toBe(4);
  kernel.nodeDown(1, 'test', false);
  expect([...(cell.cold?.watchers?.keys() ?? [])]).toEqual(['2/x5', '2/x6']);
  kernel.nodeDown(2, 'test', true);
  kernel.nodeDown(1, 'test', true);
});

import { expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { Kernel } from '../api/kernel.ts';
import type { ActorRef, Ref } from '../send/ref.ts';
import { TestSystem } from '../testkit/test-system.ts';
import { VirtualHost } from '../testkit/virtual-host.ts';

const Worker = defineActor(import.meta, 'Worker', {
  init: () => ({}),
  on: { work: (_state, _n: number, ctx) => ctx.sleep(60_000) },
});

it('a smallest-mailbox router avoids a loaded remote actor even if its node is slow to report the depth', async () => {
  const host = new VirtualHost(1);
  const requests: number[] = [];
  const send = (...[, , , , , , , message]: { op?: string; request?: number }[]) => {
    if (message?.op === 'describe-wait') requests.push(message.request as number);
    return true;
  };
  Object.assign(host.transport, { send });
  const kernel = new Kernel(host, { index: 0, nodes: ['main', 'n1'] });
  const system = new TestSystem(host, kernel, {});
  kernel.nodeUp(1);
  const here = await system.spawn(Worker, undefined, { node: 'main' });
  const there = kernel.refs.remote(1, 9, (here as unknown as ActorRef).interface, undefined);
  for (let n = 0; n < 5; n++) here.tell.work(n);
  await system.settle();

  const router = system.router([here, there as unknown as Ref<{ work(n: number): void }>], 'smallest-mailbox');
  const depthHere = () => (here as unknown as ActorRef).cell?.depth;
  for (let n = 0; n < 6; n++) {
    router.tell.work(n);
    await system.advance(30);
  }
  const before = depthHere();
  for (const request of requests) {
    const value = { text: 'all of them wait', data: { depth: 6 } };
    kernel.control.receive(1, { op: 'answer', request, value });
  }
  await system.settle();
  router.tell.work(6);
  expect(depthHere()).toBe((before as number) + 1);
  kernel.nodeDown(1, 'test', true);
  await system.drain(0);
});

import { once } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { jsonLogger } from '../host/log.ts';
import { createSystem } from '../system/create-system.ts';
import { Quitter } from './exit-latch.fixture.ts';
import { holdExits } from './exit-latch.ts';

function isAnyNodeExiting(): boolean {
  let result = false;
  holdExits((isExiting) => {
    result = isExiting;
  });
  return result;
}

const start = () =>
  createSystem({
    defaults: 'recommended',
    nodes: [{ name: 'n1', hangTimeout: false }],
    handleSigterm: false,
    logger: jsonLogger('fatal', () => {}),
  });

it('reports a node from its termination until its exit', async () => {
  await using system = await start();
  expect(isAnyNodeExiting()).toBe(false);
  const exit = system.kill('n1');
  expect(isAnyNodeExiting()).toBe(true);
  await exit;
  expect(isAnyNodeExiting()).toBe(false);
});

it.each(['exit', 'throwInTimer'] as const)('reports a node that exits by itself, through %s', async (kind) => {
  await using system = await start();
  const channel = new BroadcastChannel('exit-latch');
  onTestFinished(() => channel.close());
  const quitter = await system.spawn(Quitter, channel.name, { node: 'n1', restart: 'temporary' });
  quitter.tell[kind]();
  await once(channel, 'message');
  expect(isAnyNodeExiting()).toBe(true);
  await system.kill('n1');
  expect(isAnyNodeExiting()).toBe(false);
});

/** Orders survive `kill -9` and a deployment that adds a step. A test of their three-day wait takes no real time. */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { start } from 'troupe/durable';
import { testSystem } from 'troupe/testkit';
import { DAY, defineOrder } from './order.ts';

await using directory = await mkdtempDisposable(join(tmpdir(), 'troupe-order-workflow-'));
const performed: Record<string, string[]> = {};

/** Runs a release until it exits. Release 1 is killed as soon as it ships. */
async function deploy(release: 1 | 2): Promise<unknown> {
  const server = fork(new URL('./server.ts', import.meta.url), [directory.path, String(release)]);
  server.on('message', ({ action, key }: { action: string; key: string }) => {
    (performed[key.split('/')[1] as string] ??= []).push(action);
    if (release === 1 && action === 'ship') server.kill('SIGKILL');
  });
  const [code, signal] = await once(server, 'exit');
  return signal ?? code;
}

assert.equal(await deploy(1), 'SIGKILL');
console.log('Release 1 was killed while it shipped an order. Release 2 adds a fraud check.');
assert.equal(await deploy(2), 0);
console.log(performed);
assert.deepEqual(performed, {
  waiting: ['reserve tea', 'ship'],
  // Only the interrupted step is repeated, with the same idempotency key.
  shipping: ['reserve cups', 'reserve pot', 'ship', 'ship'],
  new: ['check', 'reserve milk', 'ship'],
});

const actions: string[] = [];
const Order = defineOrder(2, async (action) => void actions.push(action));
await using system = testSystem();
const { workflows } = await start(system, { workflows: [Order], storage: 'memory' });
await workflows.begin(Order, ['tea', 'milk'], { id: 'forgotten' });
await system.advance(3 * DAY - 1);
assert.equal((await workflows.get(Order, 'forgotten'))?.status, 'waiting');
await system.advance(1);
assert.equal((await workflows.get(Order, 'forgotten'))?.error?.code, 'TROUPE_WORKFLOW_EVENT_TIMEOUT');
assert.deepEqual(actions, ['check', 'reserve tea', 'reserve milk', 'release milk', 'release tea']);
console.log('After three virtual days without an approval:', actions.join(', '));

/** A debugger runs a script in a blocked node. V8 ends only that script if a termination arrives during it. */

import { once } from 'node:events';
import { Session } from 'node:inspector';
import { expect, it, onTestFinished } from 'vitest';
import { Blocker } from './fixtures/blocking.ts';
import { running, settled } from './running.ts';

const NAME = 'inspected';

/** Evaluates an expression on the node's thread, as a debugger does. */
function evaluate(expression: string): void {
  const message = JSON.stringify({ id: 1, method: 'Runtime.evaluate', params: { expression } });
  const session = new Session();
  session.connect();
  session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
    if (workerInfo.title.endsWith(NAME)) session.post('NodeWorker.sendMessageToWorker', { sessionId, message });
    session.post('NodeWorker.detach', { sessionId });
  });
  session.post('NodeWorker.enable', { waitForDebuggerOnStart: false });
  session.disconnect();
}

it('kills a hung node while the inspector runs a script in it', async () => {
  await using run = await running({ nodes: [{ name: NAME, hangTimeout: false }], askTimeout: 60_000 });
  const channel = new BroadcastChannel(NAME);
  onTestFinished(() => channel.close());
  const actor = await run.system.spawn(Blocker, undefined, { node: NAME });
  const outcome = settled(actor.ask.announceAndHang(NAME));
  await once(channel, 'message');
  evaluate(`new BroadcastChannel('${NAME}').postMessage('evaluating'); for (;;);`);
  await once(channel, 'message');
  await run.system.kill(NAME);
  expect(await outcome).toBe('TROUPE_NODE_DOWN');
});

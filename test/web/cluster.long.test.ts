import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createClient } from 'troupe/client';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import { until } from '../until.ts';
import type { gateway } from './replica.fixture.ts';

it.skipIf(!hasNatsServer())('forwards a session from a socket of another process (needs nats-server)', async () => {
  await using broker = await startNats();
  using owned = new DisposableStack();
  async function start(name: string) {
    const child = fork(join(import.meta.dirname, 'replica.fixture.ts'), [broker.urls[0] as string, name], {
      execArgv: [],
    });
    owned.defer(() => child.kill('SIGKILL'));
    return { child, address: `127.0.0.1:${(await once(child, 'message'))[0]}` };
  }
  const [home, other] = [await start('home'), await start('other')];
  let [target, receipts] = [home, 0];
  const { ask, follow } = createClient<typeof gateway>({
    url: `http://${other.address}/api`,
    user: 'ann',
    headers: { authorization: 'ann' },
    fetch: (request, init) => fetch(new Request(request.url.replace(other.address, target.address), request), init),
    WebSocket: class extends WebSocket {
      constructor(url: string, protocols: string[]) {
        super(url, protocols);
        this.on('message', (data) => String(data).includes('receipt') && receipts++);
      }
    },
  }).counter('home');
  const ticks: number[] = [];
  const reading = Array.fromAsync(follow.ticks(), (tick) => ticks.push(tick)).catch(({ code }) => code);
  await until(() => receipts > 0, 'the session to move to a socket of the other replica');
  expect(await ask.add()).toBe(1);
  const { length } = ticks;
  await until(() => ticks.length > length, 'a tick through the other replica');
  target = other;
  other.child.send('ann');
  expect([await reading, ticks]).toEqual(['TROUPE_WEB_FORBIDDEN', [...ticks.keys()]]);
});

import { createServer } from 'node:http';
import { createSystem } from 'troupe';
import { createClient } from 'troupe/client';
import { expect, it } from 'vitest';
import { allUp, simulateProcesses } from '../simulate.ts';
import { type Api, startApi } from './api.fixture.ts';
import { Room } from './definitions.fixture.ts';

async function server() {
  const api = await startApi(await createSystem({ nodes: 1 }), { directory: 'data' });
  createServer(api.gateway.handle).listen(3000);
  return api;
}

const SETUP = { processes: { server }, nodeApis: 'simulate', safetyTicks: 300_000 } as const;
const url = 'http://server:3000/api';

it('keeps an idle connection, replaces one that has gone dead, and follows an entity that moves', async () => {
  await simulateProcesses(SETUP, async (world) => {
    await allUp(world);
    const statuses: string[] = [];
    const { ask, follow } = createClient<Api>({ url, user: 'ann', headers: { authorization: 'ann' } }).room('a');
    const log = follow.events({}, { onStatus: (status) => statuses.push(status) });
    const both = Promise.all([log.next(), log.next()]);
    await world.sleep(50_000);
    expect(statuses).toEqual(['connected']);
    world.pause('server', 45_000);
    await world.sleep(40_000);
    expect(statuses).toEqual(['connected', 'reconnecting']);
    await ask.post('before');
    await world.call('server', async ({ system }) => {
      await system.addNode('n2');
      await system.removeNode('n1');
    });
    await ask.post('after');
    expect((await both).map(({ value }) => value.event)).toEqual(['ann: before', 'ann: after']);
    await log.return?.();
  });
});

it('fetches a new token whenever one expires, even if that fails at first', async () => {
  await simulateProcesses(SETUP, async (world) => {
    await allUp(world);
    const attempts: boolean[] = [];
    const headers = ({ isRejected }: { isRejected: boolean }) => {
      if (attempts.push(isRejected) === 2) throw new Error('The token server is down.');
      return { authorization: `ann ${Date.now() + 10_000}` };
    };
    const { ask, follow } = createClient<Api>({ url, user: 'ann', headers }).room('a');
    const counts = Array.fromAsync(follow.count(undefined, { signal: AbortSignal.timeout(28_000) }));
    await world.sleep(25_000);
    expect(attempts).toEqual([false, true, true, true]);
    await ask.post('x');
    expect(await counts).toEqual([0, 1]);
  });
});

it('polls through a proxy that buffers responses, and stops polling when it is gone', async () => {
  await simulateProcesses(SETUP, async (world) => {
    await allUp(world);
    let [isBuffering, requests] = [true, 0];
    const { ask, follow } = createClient<Api>({
      url,
      user: 'ann',
      headers: { authorization: 'ann' },
      async fetch(request, init) {
        requests++;
        const response = await fetch(request, init);
        return isBuffering ? new Response(await response.text(), response) : response;
      },
    }).room('a');
    const log = follow.events();
    const first = log.next();
    await world.sleep(500);
    expect(await ask.say('x')).toBe(1);
    expect((await first).value.event).toBe('x');
    for (const count of [2, 3, 4]) {
      await world.sleep(count * 3_000);
      expect(await ask.say('y', { timeout: 2_000 })).toBe(count);
      expect((await log.next()).value.event).toBe('y');
    }
    await world.sleep(3_000);
    await world.call('server', ({ system }) => system.entity(Room, 'a').ask.say('z'));
    expect((await log.next()).value.event).toBe('z');
    isBuffering = false;
    await world.sleep(15_000);
    requests = 0;
    await world.sleep(10_000);
    expect(requests).toBe(0);
    await log.return();
  });
});

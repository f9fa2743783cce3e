import { createServer } from 'node:http';
import { hostname } from 'node:os';
import { createSystem } from 'troupe';
import { createClient } from 'troupe/client';
import { nats } from 'troupe/nats';
import { createGateway } from 'troupe/web';
import { expect, it } from 'vitest';
import { allUp, simulateProcesses } from '../simulate.ts';
import { Counter } from './definitions.fixture.ts';

/** Each process has a counter of its own, so a reply shows which one has the session. */
async function replica() {
  const cluster = nats({ servers: '127.0.0.1:4222', name: 'web', process: hostname() });
  const system = await createSystem({ nodes: 'inline', cluster });
  await system.spawn(Counter, undefined, { name: 'c' });
  const gateway = createGateway(system, {
    limits: { callsPerSecond: 5 },
    authenticate: () => ({ id: 'ann' }),
    routes(expose) {
      const counter = expose.actor(Counter, () => true);
      return { counter: { add: counter.ask('add'), ticks: counter.follow('ticks') } };
    },
  });
  createServer(gateway.handle).listen(3000);
  return gateway;
}

type Api = Awaited<ReturnType<typeof replica>>;

const SETUP = { processes: { a: replica, b: replica }, nodeApis: 'simulate', safetyTicks: 300_000 } as const;

it('reaches a session through another process of the cluster, and reports a gap once its own has died', async () => {
  await simulateProcesses(SETUP, async (world) => {
    await allUp(world);
    await world.sleep(2_000);
    let [target, connection] = ['a', new AbortController()];
    const { ask, follow } = createClient<Api>({
      url: 'http://balancer:3000/api',
      user: null,
      async fetch(request, init) {
        const signal = AbortSignal.any([init.signal as AbortSignal, connection.signal]);
        const [url, body] = [request.url.replace('balancer', target), await request.text()];
        return await fetch(url, { method: 'POST', headers: request.headers, body, signal });
      },
    }).counter('c');
    const ticks: number[] = [];
    const reading = Array.fromAsync(follow.ticks(), (tick) => ticks.push(tick)).catch(({ code }) => code);
    expect(await ask.add()).toBe(1);
    target = 'b';
    expect(await ask.add()).toBe(2);
    connection.abort();
    connection = new AbortController();
    await world.sleep(20_000);
    expect(ticks.length).toBeGreaterThan(15);
    expect(ticks).toEqual([...ticks.keys()]);
    world.kill('a');
    expect(await reading).toBe('TROUPE_WEB_STREAM_GAP');
    expect(await ask.add()).toBe(1);
  });
});

it('spreads calls beyond the rate over time, and waits as long as Retry-After says', async () => {
  await simulateProcesses({ ...SETUP, processes: { a: replica } }, async (world) => {
    await allUp(world);
    const statuses = [429];
    const { ask } = createClient<Api>({
      url: 'http://a:3000/api',
      user: null,
      async fetch(request, init) {
        const status = statuses.shift();
        return status ? new Response(null, { status, headers: { 'retry-after': '7' } }) : await fetch(request, init);
      },
    }).counter('c');
    const start = Date.now();
    const calls = Array.from({ length: 20 }, async () => [await ask.add(), Date.now() - start] as const);
    const answers = await Promise.all(calls);
    expect(answers.map(([count]) => count - 1)).toEqual([...calls.keys()]);
    expect(answers[0]?.[1]).toBeGreaterThanOrEqual(7_000);
    expect(answers[19]?.[1]).toBeGreaterThanOrEqual(10_000);
  });
});

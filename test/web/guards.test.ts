import { once } from 'node:events';
import { request as httpRequest, type RequestListener } from 'node:http';
import { getRequestListener } from '@hono/node-server';
import express from 'express';
import session from 'express-session';
import Fastify from 'fastify';
import { Hono } from 'hono';
import { expect, it } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import type { Api } from './api.fixture.ts';
import { Jobs } from './definitions.fixture.ts';
import { serve, take } from './server.fixture.ts';

/** Each application runs `work` before the gateway, and then renews a cookie as its usual plugins do. */
const MOUNTS = {
  Express: (gateway: Api, work: () => unknown) =>
    express()
      .use(session({ name: 'login', secret: 'test', resave: false, saveUninitialized: true }))
      .use(async (_request, _response, next) => next(void (await work())), gateway.handle),
  async Fastify(gateway: Api, work: () => unknown) {
    const app = Fastify().addHook('preHandler', async () => void (await work()));
    await app.register(gateway.fastify);
    app.addHook('onSend', async (_request, reply, payload: string) => {
      reply.header('set-cookie', 'login=2').header('content-length', payload.length);
      return JSON.stringify(JSON.parse(payload));
    });
    await app.ready();
    return app.routing;
  },
  Hono(gateway: Api, work: () => unknown) {
    const app = new Hono()
      .use(async (c, next) => {
        await work();
        await next();
        c.header('set-cookie', 'login=2');
      })
      .all('/api/*', (c) => gateway.fetch(c.req.raw));
    return getRequestListener(app.fetch, { overrideGlobalObjects: false });
  },
};

const socketOf = (url: string) => new WebSocket(`${url}/room/v2/rpc`, { headers: { authorization: 'ann' } });

it('routes no path that a guard may read differently', async () => {
  const { url } = await serve({}, (gateway) => express().use(gateway.handle));
  async function statusOf(path: string): Promise<number> {
    const request = httpRequest(url, { method: 'POST', path, headers: { authorization: 'ann' } });
    return (await once(request.end(), 'response'))[0].resume().statusCode;
  }
  for (const start of ['/./api/', '/%2E/api/', '/shop/../api/', '/shop/.%2e/api/', '/api\\', '/api/job/../'])
    expect(await statusOf(`${start}room/a/echo`), start).toBe(404);
  for (const end of ['{a}/echo', '.../echo', '..a/echo', 'a%5Cb/echo', 'a/echo?next=/../\\'])
    expect(await statusOf(`/api/room/${end}`), end).toBe(200);
});

it('answers 413 if a body parser has read an input that is too deep', async () => {
  const { curl, errors } = await serve({}, (gateway) => express().use(express.json(), gateway.handle));
  const { status } = await curl('/room/a/echo', '['.repeat(40_000) + ']'.repeat(40_000));
  expect([status, errors]).toEqual([413, []]);
});

it('disconnects a user whose id is given as a number, and rejects an object', async () => {
  const { gateway, banned, clientOf, warnings } = await serve();
  const counts = clientOf('7').room('a').follow.count();
  await counts.next();
  banned.add('7');
  expect(() => gateway.disconnect({ id: '7' } as never)).toThrow('user id');
  const logged = warnings.length;
  gateway.disconnect(undefined as never);
  expect(warnings).toHaveLength(logged + 1);
  gateway.disconnect(7 as never);
  await expect(counts.next()).rejects.toMatchObject({ code: 'TROUPE_WEB_FORBIDDEN' });
});

it.each(Object.entries(MOUNTS))(
  'opens no stream for a request in the middleware of %s at a disconnect',
  async (_name, mount) => {
    let work = (): void => {};
    const { gateway, server, url, curl } = await serve({}, (api) => mount(api, () => work()));
    gateway.acceptUpgrades(server, WebSocketServer);
    work = () => gateway.disconnect('ann');
    expect((await curl('/room/a/count')).status).toBe(503);
    const socket = socketOf(url);
    await once(socket, 'open');
    const frame = { session: 's', serial: 1, received: 0, operations: [], closed: [], paused: [] };
    const answer = new Promise((resolve) =>
      socket.on('message', (data) => String(data).includes('"message"') && resolve(String(data))),
    );
    socket.send(JSON.stringify({ i: '1', p: { b: { json: JSON.stringify(frame) } } }));
    expect(await answer).toContain('was disconnected');
    socket.terminate();
    work = () => gateway.disconnect('bob');
    expect((await curl('/room/a/count')).status).toBe(200);
  },
);

it.each(Object.entries(MOUNTS))('sends the cookies of %s with a stream and with an upgrade', async (_name, mount) => {
  const { gateway, server, url, curl, ann, signal } = await serve({}, (api) => mount(api, () => {}));
  gateway.acceptUpgrades(server, WebSocketServer);
  const socket = socketOf(url).on('error', () => {});
  const [upgrade] = await once(socket, 'upgrade');
  socket.terminate();
  const { headers } = await curl('/room/a/count');
  for (const cookies of [upgrade.headers['set-cookie'], headers.getSetCookie()])
    expect(cookies).toEqual([expect.stringMatching(/^login=/)]);
  expect(await take(ann.room('a').follow.count(undefined, { signal }), 1)).toEqual([0]);
});

it("sends a stream although Fastify's onSend hook throws on its placeholder", async () => {
  const { ann, errors } = await serve({}, async (gateway) => {
    const app = Fastify().addHook('onSend', async (request, _reply, payload: string) => {
      request.log.info(JSON.parse(payload).json.code);
    });
    await app.register(gateway.fastify).ready();
    return app.routing;
  });
  expect(await ann.room('a').ask.post('x')).toBe(1);
  expect(errors).toContainEqual(expect.objectContaining({ route: 'onSend hook' }));
});

/** Each application has a guard on the group `job`. */
const GUARDED: Record<string, (gateway: Api) => RequestListener | Promise<RequestListener>> = {
  Express: (gateway) =>
    express()
      .use('/api/job', (_request, response) => void response.status(403).end())
      .use(gateway.handle),
  async Fastify(gateway) {
    const app = Fastify().addHook(
      'onRequest',
      async ({ url }, reply) => url.startsWith('/api/job/') && reply.code(403).send(),
    );
    await app.register(gateway.fastify).ready();
    return app.routing;
  },
  Hono(gateway) {
    const app = new Hono()
      .use('/api/job/*', async (c) => c.body(null, 403))
      .all('/api/*', (c) => gateway.fetch(c.req.raw));
    return getRequestListener(app.fetch, { overrideGlobalObjects: false });
  },
};

it.each(Object.entries(GUARDED))(
  "applies a guard of %s on one group to the client's calls, and only to that group",
  async (_name, mount) => {
    const { gateway, server, ann, queues, signal } = await serve({}, mount);
    gateway.acceptUpgrades(server, WebSocketServer);
    const { ask, follow } = ann.room('a');
    const tokens = follow.tokens(undefined, { signal });
    const upgraded = once(server, 'upgrade');
    for (const first of [1, 3]) {
      const calls = [
        ask.say('x'),
        ann
          .job('a')
          .ask.add('x')
          .catch(({ code }) => code),
        ask.say('y'),
      ];
      expect(await Promise.all(calls)).toEqual([first, 'TROUPE_WEB_FORBIDDEN', first + 1]);
      await upgraded;
    }
    expect(await take(tokens, 4)).toEqual([1, 2, 3, 4]);
    expect(await Array.fromAsync(queues.messages(Jobs))).toEqual([]);
  },
);

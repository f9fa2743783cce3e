import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import websocket from '@fastify/websocket';
import compression from 'compression';
import express from 'express';
import session from 'express-session';
import Fastify from 'fastify';
import { expect, it } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { until } from '../until.ts';
import { serve, take } from './server.fixture.ts';

/** A socket class for a client, which counts the receipts that arrive on its sockets. */
const countingSocket = (headers = {}) =>
  class Socket extends WebSocket {
    static receipts = 0;

    constructor(url: string, protocols: string[]) {
      super(url, protocols, { headers });
      this.on('message', (data) => String(data).includes('receipt') && Socket.receipts++);
    }
  };

it.each([
  ['HTTP', false],
  ['HTTP', true],
  ['a socket', false],
])(
  'serves a user of express-session and compression over %s, until a logout; resave: %s',
  async (transport, resave) => {
    const counts = { started: 0, finished: 0, closed: 0 };
    const { gateway, server, url, clientOf, errors } = await serve({}, (api) =>
      express()
        .use(compression({ threshold: 0 }), session({ secret: 'test', resave, saveUninitialized: false }))
        .get('/login', (request, response) => response.json(Object.assign(request.session, { user: 'ann' })))
        .get('/logout', (request, response) => request.session.destroy(() => response.json(api.disconnect('ann'))))
        .use((request, response, next) => {
          counts.started++;
          response.on('finish', () => counts.finished++).on('close', () => counts.closed++);
          request.headers.authorization = (request.session as { user?: string }).user as string;
          next();
        }, api.handle),
    );
    if (transport === 'a socket') gateway.acceptUpgrades(server, WebSocketServer);
    const cookie = (await fetch(`${url}/../login`)).headers.get('set-cookie')?.split(';')[0] as string;
    const Socket = countingSocket({ cookie });
    const { ask, follow } = clientOf('ann', {
      headers: {},
      fetch: (request) => fetch(request, { signal: null, headers: { 'content-type': 'application/json', cookie } }),
      WebSocket: Socket,
    }).room('a');
    expect(await ask.post('x')).toBe(1);
    const pages = follow.page();
    expect((await pages.next()).value.trim()).toBe('1’');
    expect([await ask.post('y'), (await pages.next()).value.trim()]).toEqual([2, '2’']);
    await until(() => transport === 'HTTP' || Socket.receipts > 0, 'the session to move to the socket');
    // This frame confirms the pages, so no other is in flight during the logout.
    if (resave) await ask.echo('');
    await until(() => counts.started - counts.closed === 1, 'the replaced responses to end');
    await fetch(`${url}/../logout`, { headers: { cookie } });
    await expect(pages.next()).rejects.toMatchObject({ code: 'TROUPE_WEB_UNAUTHENTICATED' });
    await until(() => counts.closed === counts.started, 'every response to close');
    expect(counts.finished).toBe(counts.started);
    await expect(ask.post('z')).rejects.toMatchObject({ code: 'TROUPE_WEB_UNAUTHENTICATED' });
    expect(errors).toEqual([]);
  },
);

it.each([
  ['never', 1],
  ['before', 'TROUPE_WEB_UNAUTHENTICATED'],
  ['after', 'TROUPE_WEB_UNAUTHENTICATED'],
])(
  'saves the login session of middleware that calls disconnect, unless a logout overlaps: %s',
  async (when, result) => {
    let logOut = async (_moment: string): Promise<unknown> => undefined;
    const { url, clientOf } = await serve({}, (api) =>
      express()
        .use(session({ secret: 'test', resave: false, saveUninitialized: false }))
        .get('/login', (request, response) =>
          response.json(Object.assign(request.session, { user: 'ann', version: 1 })),
        )
        .get('/logout', (request, response) => request.session.destroy(() => response.json(api.disconnect('ann'))))
        .use(async (request, _response, next) => {
          const login = request.session as { user?: string; version?: number };
          if (login.version === 1) {
            login.version = 2;
            await logOut('before');
            api.disconnect('ann');
            await logOut('after');
          }
          request.headers.authorization = login.user as string;
          next();
        }, api.handle),
    );
    const cookie = (await fetch(`${url}/../login`)).headers.get('set-cookie')?.split(';')[0] as string;
    logOut = async (moment) => moment === when && (await fetch(`${url}/../logout`, { headers: { cookie } })).text();
    const { ask } = clientOf('ann', { headers: { cookie } }).room('a');
    expect(await ask.post('x').catch(({ code }) => code)).toBe(result);
  },
);

it.each(['before', 'after'])('shares upgrades with @fastify/websocket, registered %s the gateway', async (order) => {
  const { gateway, clientOf, errors } = await serve();
  const stream = { write: (line: string) => void errors.push(line) };
  await using app = Fastify({ logger: { level: 'warn', stream }, forceCloseConnections: true });
  using _closedFirst = gateway;
  app.addHook('preHandler', async ({ headers }, reply) => headers.authorization === 'eve' && reply.code(402).send());
  if (order === 'before') await app.register(websocket);
  await app.register(gateway.fastify);
  gateway.acceptUpgrades(app.server, WebSocketServer);
  if (order === 'after') await app.register(websocket);
  app.get('/own', { websocket: true }, (socket) => socket.close(1000, 'own'));
  const origin = await app.listen({ port: 0, host: '127.0.0.1' });
  expect(String((await once(new WebSocket(`${origin}/own`), 'close'))[1])).toBe('own');
  const guarded = new WebSocket(`${origin}/api/room/v2/rpc`, [
    'troupe.v2',
    `troupe.v2.${Buffer.from('eve').toString('hex')}`,
  ]);
  await expect(once(guarded, 'open')).rejects.toThrow('402');
  const Socket = countingSocket();
  const { ask, follow } = clientOf('ann', { url: `${origin}/api`, WebSocket: Socket }).room('a');
  const counts = follow.count();
  await counts.next();
  await until(() => Socket.receipts > 0, 'the session to move to the socket');
  expect([await ask.post('x'), await take(counts, 1), Socket.receipts > 1]).toEqual([1, [1], true]);
  await counts.return();
  expect(errors).toEqual([]);
});

it('authorizes the calls on a socket in the async context that middleware gave its upgrade', async () => {
  const tenant = new AsyncLocalStorage<string>();
  const { gateway, server, clientOf, banned, signal } = await serve(
    {},
    (api) => (request, response) => tenant.run('acme', () => api.handle(request, response)),
  );
  banned.has = () => tenant.getStore() !== 'acme';
  gateway.acceptUpgrades(server, WebSocketServer);
  const Socket = countingSocket();
  const { ask, follow } = clientOf('ann', { WebSocket: Socket }).room('a');
  await follow.count(undefined, { signal }).next();
  await until(() => Socket.receipts > 0, 'the session to move to the socket');
  expect([await ask.post('x'), Socket.receipts > 1]).toEqual([1, true]);
});

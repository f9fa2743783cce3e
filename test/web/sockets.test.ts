import { once } from 'node:events';
import { getRequestListener } from '@hono/node-server';
import express from 'express';
import Fastify from 'fastify';
import { Hono } from 'hono';
import { expect, it } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { until } from '../until.ts';
import { Room } from './definitions.fixture.ts';
import { serve, take } from './server.fixture.ts';

const isSuspended = (authorization: string | undefined): boolean => authorization === 'eve';

/** Each application has a guard in front of the gateway. */
const MOUNTS: Record<string, Parameters<typeof serve>[1]> = {
  Express: (gateway) =>
    express()
      .use(({ headers }, response, next) => (isSuspended(headers.authorization) ? response.status(402).end() : next()))
      .use(gateway.handle),
  async Fastify(gateway) {
    const app = Fastify().addHook('preHandler', async ({ headers }, reply) =>
      isSuspended(headers.authorization) ? reply.code(402).send() : undefined,
    );
    await app.register(gateway.fastify).ready();
    return app.routing;
  },
  Hono(gateway) {
    const app = new Hono()
      .use(async (c, next) => (isSuspended(c.req.header('authorization')) ? c.body(null, 402) : await next()))
      .all('/api/*', (c) => gateway.fetch(c.req.raw));
    return getRequestListener(app.fetch, { overrideGlobalObjects: false });
  },
};

/** Resolves with the status of an upgrade. */
function upgrade(url: string, user: string | undefined, origin?: string): Promise<number | undefined> {
  const protocols = ['troupe.v2', ...(user ? [`troupe.v2.${Buffer.from(user).toString('hex')}`] : [])];
  const socket = new WebSocket(`${url}/room/v2/rpc`, protocols, { ...(origin && { origin }) });
  return new Promise<number | undefined>((resolve) =>
    socket
      .on('open', () => resolve(101))
      .on('unexpected-response', (_request, response) => resolve(response.statusCode))
      .on('error', () => {}),
  ).finally(() => socket.terminate());
}

it.each(Object.entries(MOUNTS))(
  'moves a session to a socket that has passed the guards of %s',
  async (_name, mount) => {
    const { system, gateway, server, url, ann, signal } = await serve({}, mount);
    gateway.acceptUpgrades(server, WebSocketServer);
    const statuses = [
      upgrade(url, 'ann'),
      upgrade(url, 'eve'),
      upgrade(url, undefined),
      upgrade(url, 'ann', 'https://x.test'),
    ];
    expect(await Promise.all(statuses)).toEqual([101, 402, 401, 403]);

    let [requests, open] = [0, 0];
    server.on('request', ({ method }, response) => {
      if (method !== 'POST') return;
      requests++;
      open++;
      response.once('close', () => open--);
    });
    const { ask, follow } = ann.room('a');
    const tokens = follow.tokens(undefined, { signal });
    const upgraded = once(server, 'upgrade');
    await ask.say('over HTTP');
    const [, socket] = await upgraded;
    await until(() => open === 0, 'the session to leave HTTP');
    requests = 0;
    expect([await ask.say('on'), await ask.say('the socket'), requests]).toEqual([2, 3, 0]);
    socket.destroy();
    await system.entity(Room, 'a').ask.say('during the cut');
    expect(await take(tokens, 4)).toEqual([1, 2, 3, 4]);
    await until(() => open === 0, 'the session to return to a socket');
    gateway.close();
    await tokens.return();
    await once(server.close(), 'close');
  },
);

it('closes a socket that sends nonsense, and serves upgrades to other protocols as requests', async () => {
  const { gateway, server, url, errors } = await serve();
  gateway.acceptUpgrades(server, WebSocketServer);
  for (const message of ['{', 'x'.repeat(2 ** 22)]) {
    const socket = new WebSocket(`${url}/room/v2/rpc`, { headers: { authorization: 'ann' } }).on('error', () => {});
    await once(socket, 'open');
    socket.send(message);
    await new Promise((resolve) => socket.on('close', resolve));
  }
  const other = new WebSocket(`${url}/../other`).on('error', () => {});
  expect((await once(other, 'unexpected-response'))[1].statusCode).toBe(404);
  other.terminate();
  expect(errors).toEqual([]);
});

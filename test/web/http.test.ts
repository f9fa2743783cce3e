import { gzipSync } from 'node:zlib';
import { getRequestListener } from '@hono/node-server';
import { build } from 'esbuild';
import express from 'express';
import Fastify from 'fastify';
import { Hono } from 'hono';
import { createGateway } from 'troupe/web';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { Room } from './definitions.fixture.ts';
import { readUntil, serve } from './server.fixture.ts';

const MOUNTS: Record<string, Parameters<typeof serve>[1]> = {
  'node:http': (gateway) => (request, response) => gateway.handle(request, response, () => response.end('own')),
  Express: (gateway) => express().use(gateway.handle, (_request, response) => response.end('own')),
  'Express, on a path and after a parser': (gateway) =>
    express()
      .use(express.json({ strict: false }))
      .use('/api', gateway.handle)
      .use((_request, response) => response.end('own')),
  'Express, after a text parser': (gateway) =>
    express().use(express.text({ type: '*/*' }), gateway.handle, (_request, response) => response.end('own')),
  async Fastify(gateway) {
    const app = Fastify().get('/own', () => 'own');
    await app.register(gateway.fastify).ready();
    return app.routing;
  },
  async 'Fastify, in a hook'(gateway) {
    const app = Fastify().get('/own', () => 'own');
    await app.addHook('onRequest', (request, reply, next) => gateway.handle(request.raw, reply.raw, next)).ready();
    return app.routing;
  },
  Hono(gateway) {
    const app = new Hono().all('/api/*', (c) => gateway.fetch(c.req.raw)).get('/own', (c) => c.text('own'));
    return getRequestListener(app.fetch, { overrideGlobalObjects: false });
  },
};

it.each(Object.entries(MOUNTS))('mounts in %s', async (_name, mount) => {
  const { ann, curl, url, gateway } = await serve({ bodyBytes: 1_000, streams: 1 }, mount);
  expect(await ann.room('a').ask.post('one')).toBe(1);
  expect(await (await curl('/room/a/post', '"two"')).json()).toBe(2);
  expect(await (await curl('/../own')).text()).toBe('own');
  await expect(ann.room('a').ask.echo('x'.repeat(1_000))).rejects.toMatchObject({ code: 'TROUPE_WEB_TOO_LARGE' });
  const chunked = await fetch(`${url}/room/a/echo`, {
    method: 'POST',
    headers: { authorization: 'ann', 'content-type': 'application/json' },
    body: new Blob([`"${'x'.repeat(1_000)}"`]).stream(),
    duplex: 'half',
  });
  expect(chunked.status).toBe(413);
  const count = ann.room('a').follow.count();
  expect((await count.next()).value).toBe(2);
  await count.return();
  await until(async () => (await curl('/room/a/count')).ok, 'the stream to be released');
  gateway.close();
  expect((await curl('/room/a/count')).headers.get('connection')).toBe('close');
});

it('has plain routes, with Idempotency-Key, Last-Event-ID and an OpenAPI document', async () => {
  const { curl } = await serve();
  for (const text of ['one', 'one', 'two']) await curl('/room/a%2Fb/post', `"${text}"`, { 'idempotency-key': text });
  const all = await readUntil(await curl('/room/a%2Fb/events'), 'two');
  expect(all.match(/ann: \w+/g)).toEqual(['ann: one', 'ann: two']);
  const resumed = await curl('/room/a%2Fb/events', undefined, { 'last-event-id': /^id: (.+)/m.exec(all)?.[1] ?? '' });
  expect((await readUntil(resumed, 'two')).match(/ann: \w+/g)).toEqual(['ann: two']);
  expect(await (await curl('/room/a/numbers?input=2')).text()).toContain('data: 0\n\ndata: 1\n\nevent: done\n');
  expect(await (await curl('/openapi.json')).json()).toMatchObject({
    openapi: '3.1.1',
    servers: [{ url: '/api' }],
    paths: {
      '/room/{key}/post': { post: { requestBody: { content: { 'application/json': { schema: { maxLength: 20 } } } } } },
      '/room/{key}/events': { get: { operationId: 'room.events' } },
    },
  });
});

const CALL = '"id":1,"verb":"ask","group":"room","name":"echo","key":"a"';
const frameWith = (operation: string): string =>
  `{"session":"s","serial":1,"received":0,"closed":[],"paused":[],"operations":[${operation}]}`;

it("leaves the application's own routes below the prefix alone", async () => {
  const { url } = await serve({}, (gateway) =>
    express().use(gateway.handle, (_request, response) => response.end('own')),
  );
  for (const path of ['/login', '/room/a/own']) expect(await (await fetch(url + path)).text()).toBe('own');
  expect((await fetch(`${url}/room/a/count`)).status).toBe(401);
});

it('answers bad requests with their status, and logs none', async () => {
  const { curl, url, errors } = await serve();
  const nested = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth);
  const requests: [number, ...Parameters<typeof curl>][] = [
    [200, '/room/a/echo', nested(32)],
    [413, '/room/a/echo', nested(33)],
    [413, '/room/a/echo', nested(100_000)],
    [413, '/room/a/echo', `"${'x'.repeat(2 ** 22)}"`],
    [400, '/room/a/post', '{'],
    [400, '/room/a/post', '"x"', { 'content-type': 'text/plain' }],
    [400, '/room/a/numbers?input=x'],
    [400, '/room/v2/rpc', '{}'],
    [400, '/room/v2/rpc', frameWith('null')],
    [413, '/room/v2/rpc', frameWith(`{${CALL},"input":${nested(100_000)}}`)],
    [403, '/room/bob:a/events'],
    [404, '/room/a/post'],
    [400, '/job/v2/rpc', frameWith(`{${CALL},"input":[]}`)],
    [404, '/none/v2/rpc', frameWith('')],
    [404, '/room/v2/rpc'],
    [404, '/room/a/reset', ''],
    [404, '/room/a/constructor', ''],
  ];
  for (const [status, ...request] of requests) expect((await curl(...request)).status, request[0]).toBe(status);
  expect((await fetch(`${url}/openapi.json`)).status).toBe(401);
  expect(errors).toEqual([]);
});

it('rejects other origins unless they are allowed', async () => {
  const { curl, url } = await serve();
  const post = (headers: Record<string, string>) => curl('/room/a/post', '"x"', headers);
  for (const headers of [{ origin: 'https://other.test' }, { origin: 'null' }, { 'sec-fetch-site': 'same-site' }])
    expect((await post(headers)).status).toBe(403);
  expect(await (await post({ origin: new URL(url).origin })).json()).toBe(1);
  const headers = { origin: 'https://app.test', 'access-control-request-headers': 'authorization' };
  expect((await post(headers)).headers.get('access-control-allow-origin')).toBe(headers.origin);
  const preflight = await fetch(`${url}/room/a/post`, { method: 'OPTIONS', headers });
  expect([preflight.ok, preflight.headers.get('access-control-allow-headers')]).toEqual([true, 'authorization']);
});

it('has a client of under 16 kB gzipped, without server code', async () => {
  const { outputFiles, metafile } = await build({
    stdin: { contents: "export * from 'troupe/client'", resolveDir: import.meta.dirname },
    bundle: true,
    minify: true,
    format: 'esm',
    metafile: true,
    write: false,
  });
  expect(gzipSync(outputFiles[0]?.contents as Uint8Array).length).toBeLessThan(16_000);
  const server = /packages\/(?!(applications\/web|troupe)\/src\/(client|contract))/;
  expect(Object.keys(metafile.inputs).filter((path) => server.test(path))).toEqual([]);
});

it('answers a plain call alike, whether or not its key is percent-encoded', async () => {
  const { system } = await serve();
  const value = [new Date(0), 1n, new Map([['a', new Set([NaN])]]), new Uint8Array([1]), Infinity, undefined];
  using gateway = createGateway(system, {
    authenticate: () => ({ id: 'ann' }),
    routes(expose) {
      const room = expose.entity(Room, () => true);
      const [echo, fail] = [room.ask('echo', undefined, () => value), room.ask('fail', undefined, () => true)];
      return { room: { echo, fail, reset: room.ask('reset') } };
    },
  });
  async function post(key: string, name: string): Promise<unknown> {
    const response = await gateway.fetch(new Request(`http://gateway/api/room/${key}/${name}`, { method: 'POST' }));
    return [response.status, await response.text()];
  }
  expect(await post('a', 'echo')).toEqual([
    200,
    '["1970-01-01T00:00:00.000Z","1",[["a",[null]]],"AQ==","Infinity",null]',
  ]);
  for (const name of ['echo', 'fail', 'reset']) expect(await post('a', name)).toEqual(await post('%61', name));
});

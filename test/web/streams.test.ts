import { once } from 'node:events';
import { get } from 'node:http';
import { createGateway } from 'troupe/web';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { Counter, KEPT, Room } from './definitions.fixture.ts';
import { serve, take } from './server.fixture.ts';

it('follows 50 entities on one request, and resumes each after a cut', async () => {
  const { system, server, ann, signal } = await serve();
  let requests = 0;
  server.on('request', () => requests++);
  const keys = Array.from({ length: 50 }, (_, index) => `room-${index}`);
  const logs = keys.map((key) => ann.room(key).follow.events({}, { signal }));
  for (const round of [1, 2, 3]) {
    await Promise.all(keys.map((key) => system.entity(Room, key).ask.post(`${key} ${round}`)));
    const received = await Promise.all(logs.map(async (log) => (await log.next()).value.event));
    expect(received).toEqual(keys.map((key) => `${key} ${round}`));
    expect(requests).toBe(round);
    server.closeAllConnections();
  }
});

it('misses nothing if it is cut before its first event, and repeats no view', async () => {
  const { system, server, ann, signal } = await serve();
  const { ask } = system.entity(Room, 'a');
  await ask.post('old');
  const statuses: string[] = [];
  const count = ann.room('b').follow.count(undefined, { signal });
  const next = ann
    .room('a')
    .follow.events({ last: 0 }, { signal, onStatus: (each) => statuses.push(each) })
    .next();
  expect(await take(count, 1)).toEqual([0]);
  const changed = take(count, 1);
  await until(() => statuses.length > 0);
  server.closeAllConnections();
  await ask.post('new');
  expect((await next).value.event).toBe('new');
  expect(statuses).toEqual(['connected', 'reconnecting', 'connected']);
  await system.entity(Room, 'b').ask.post('x');
  expect(await changed).toEqual([1]);
});

it('fails one stream without the others', async () => {
  const { system, ann, signal } = await serve();
  const { follow } = ann.room('a');
  await ann.room('a').ask.post('first');
  const log = follow.events();
  const { cursor } = (await log.next()).value;
  await log.return?.();
  for (let count = 0; count <= KEPT; count += 500) await system.entity(Room, 'a').ask.fill(500);
  const streams = [
    follow.events({ after: cursor }),
    follow.events({ after: '?' }),
    follow.events({ last: -1 }),
    ann.room('bob:a').follow.events(),
    follow.greeting(undefined, { signal }),
  ];
  expect(await Promise.all(streams.map((stream) => stream.next().catch(({ code }) => code)))).toEqual([
    'TROUPE_ENTITY_CURSOR_EXPIRED',
    'TROUPE_ENTITY_CURSOR_INVALID',
    'TROUPE_WEB_REQUEST_INVALID',
    'TROUPE_WEB_FORBIDDEN',
    { done: false, value: 'hello ann' },
  ]);
});

it('pauses a stream that is not read, and resumes it without a gap', async () => {
  const { system, server, ann, signal } = await serve();
  for (const count of [600, 600]) await system.entity(Room, 'a').ask.fill(count);
  let requests = 0;
  server.on('request', () => requests++);
  const log = ann.room('a').follow.events({}, { signal });
  const first = await take(log, 1);
  await until(() => requests > 1, 'the frame that pauses the stream');
  await system.entity(Room, 'a').ask.fill(600);
  expect(await ann.room('a').ask.post('x')).toBe(1_801);
  const events = [...first, ...(await take(log, 1_799))].map(({ event }) => event);
  expect(events).toEqual(Array.from({ length: 1_800 }, (_, index) => String(index)));
});

it('gives all followers of a log its events, wherever they start', async () => {
  const { system, ann, signal } = await serve();
  const { ask } = system.entity(Room, 'a');
  await ask.fill(300);
  const lasts = [0, 0, 1, 70, 300];
  const leaving = ann.room('a').follow.events({ last: 0 });
  await ann.room('a').ask.echo('');
  const reads = lasts.map((last) => take(ann.room('a').follow.events({ last }, { signal }), last + 200));
  await ann.room('a').ask.echo('');
  await leaving.return();
  await ask.fill(200);
  for (const [index, read] of reads.entries()) {
    const first = 300 - (lasts[index] as number);
    expect((await read).map(({ event }) => event)).toEqual(
      Array.from({ length: 500 - first }, (_, at) => `${first + at}`),
    );
  }
});

it('checks a disconnected user again', async () => {
  const { gateway, banned, ann, clientOf } = await serve();
  const headers = { authorization: 'bob' };
  const [first, second] = [ann.room('a').follow.count(), clientOf('bob', { headers }).room('a').follow.count()];
  await Promise.all([first.next(), second.next()]);
  banned.add('ann');
  headers.authorization = 'bob 1';
  for (const user of ['ann', 'bob']) gateway.disconnect(user);
  await expect(first.next()).rejects.toMatchObject({ code: 'TROUPE_WEB_FORBIDDEN' });
  await expect(second.next()).rejects.toMatchObject({ code: 'TROUPE_WEB_UNAUTHENTICATED' });
});

it('limits the open streams, and frees those that end', async () => {
  const { clientOf, curl, signal } = await serve({ streams: 2, streamsPerUser: 1 });
  const open = (user: string) => clientOf(user).room('a').follow.count(undefined, { signal });
  const overloaded = { code: 'TROUPE_WEB_OVERLOADED', kind: 'overloaded' };
  const first = open('ann');
  await first.next();
  await expect(open('ann').next()).rejects.toMatchObject(overloaded);
  const bob = clientOf('bob').room('a').follow;
  await bob.count(undefined, { signal }).next();
  await expect(open('eve').next()).rejects.toMatchObject(overloaded);
  expect((await curl('/room/a/count')).status).toBe(429);
  await expect(bob.greeting().next()).rejects.toMatchObject(overloaded);
  await first.return?.();
  await until(async () => (await curl('/room/a/count')).ok);
});

it('closes the connection of a reader that has stalled', async () => {
  const { server, url } = await serve({ stallTimeout: 200 });
  const request = get(`${url}/room/a/flood`, { headers: { authorization: 'ann' } }, (response) => response.pause());
  request.on('error', () => {});
  const [, response] = await once(server, 'request');
  let buffered = 0;
  await until(() => {
    buffered = Math.max(buffered, response.writableLength);
    return response.destroyed;
  });
  expect(buffered).toBeLessThan(2 ** 20);
  request.destroy();
});

it('does not wait for a stalled reader once it has closed', async () => {
  const { gateway, url } = await serve({ stallTimeout: 3_600_000 });
  const { body } = await gateway.fetch(new Request(`${url}/room/a/count`, { headers: { authorization: 'ann' } }));
  const reader = body?.getReader();
  await reader?.read();
  gateway.close();
  await expect(reader?.closed).rejects.toThrow('stalled');
});

it("resumes after a proxy's own pages and an authorize that throws, but reports a URL that never worked", async () => {
  const statuses = [404];
  const { ann, server, faults, errors, signal } = await serve({}, (gateway) => (request, response) => {
    const status = request.url?.endsWith('/rpc') ? statuses.shift() : undefined;
    if (status === undefined) gateway.handle(request, response);
    else response.writeHead(status, { 'content-type': 'text/html' }).end('Back soon');
  });
  const { ask, follow } = ann.room('a');
  await expect(follow.count().next()).rejects.toMatchObject({ code: 'TROUPE_WEB_NOT_FOUND' });
  const counts = follow.count(undefined, { signal });
  await counts.next();
  statuses.push(404, 200);
  faults.authorize.push(new Error('The database is down.'));
  server.closeAllConnections();
  await until(() => errors.length > 0);
  await ask.post('x');
  expect((await counts.next()).value).toBe(1);
});

it('ends its streams when the system stops, so that the server can close', async () => {
  const { system, server, curl } = await serve();
  const response = await curl('/room/a/count');
  await system.drain();
  expect(await response.text()).toMatch(/event: error\ndata: .*"isRetryable":true/);
  expect((await curl('/room/a/post', '"x"')).status).toBe(503);
  await once(server.close(), 'close');
});

it('carries the key __proto__ as data', async () => {
  const { ann } = await serve();
  const entries = [['__proto__', new Date(0)]] as const;
  const reply = await ann.room('a').ask.echo(Object.fromEntries(entries));
  expect([Object.entries(reply), Object.getPrototypeOf(reply)]).toEqual([entries, Object.prototype]);
});

it('fails a stream whose value cannot be decoded', async () => {
  const { clientOf, gateway } = await serve();
  const damage = () =>
    new TransformStream<Uint8Array, Uint8Array>({
      transform: (chunk, output) =>
        output.enqueue(Buffer.from(String(Buffer.from(chunk)).replace('[[0],[]]', '[[0],[["date","missing"]]]'))),
    });
  const client = clientOf('ann', {
    async fetch(request) {
      const response = await gateway.fetch(request);
      return new Response(response.body?.pipeThrough(damage()), response);
    },
  });
  await expect(client.room('a').follow.count().next()).rejects.toThrow('cannot be decoded');
});

it("reads only a few values of an actor's stream ahead", async () => {
  const { system } = await serve();
  const counter = await system.spawn(Counter, undefined, { name: 'a' });
  using gateway = createGateway(system, {
    authenticate: () => ({ id: 'ann' }),
    routes: (expose) => ({ counter: { pages: expose.actor(Counter, () => true).stream('pages') } }),
  });
  const { body } = await gateway.fetch(new Request('http://gateway/api/counter/a/pages'));
  const reader = body?.getReader();
  while (((await reader?.read())?.value.length ?? 0) < 1_000);
  const probes = 100;
  for (let count = 1; count < probes; count++) await counter.ask.add();
  expect((await counter.ask.add()) - probes).toBeLessThan(10);
  await reader?.cancel();
});

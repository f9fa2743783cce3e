import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { createGateway } from 'troupe/web';
import { expect, it } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { z } from 'zod';
import { until } from '../until.ts';
import { Room } from './definitions.fixture.ts';
import { serve, take } from './server.fixture.ts';

it('sends each call of a shared client with the headers of its own async context', async () => {
  const { clientOf, ann, signal } = await serve();
  const users = new AsyncLocalStorage<string>();
  const shared = clientOf('', { headers: async () => ({ authorization: users.getStore() as string }) }).room('a');
  const names = ['ann', 'bob', 'ann', 'eve', 'bob'];
  await Promise.all(names.map((name) => users.run(name, () => shared.ask.post(name))));
  const events = await take(ann.room('a').follow.events({}, { signal }), names.length);
  expect(events.map(({ event }) => event).sort()).toEqual(names.map((name) => `${name}: ${name}`).sort());
  const greetings = names.map((name) => users.run(name, () => shared.follow.greeting(undefined, { signal })));
  expect(await Promise.all(greetings.map((each) => take(each, 1)))).toEqual(names.map((name) => [`hello ${name}`]));
});

it('does not send a call that has had to wait as the user who has signed in since', async () => {
  const { clientOf } = await serve();
  const [sent, online] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let user = 'ann';
  const client = clientOf('', {
    headers: () => ({ authorization: user }),
    async fetch(request, init) {
      sent.resolve();
      await online.promise;
      return await fetch(request, init);
    },
  });
  const first = client.room('a').ask.post('x');
  await sent.promise;
  const waiting = client.room('b').ask.post('y');
  user = 'bob';
  online.resolve();
  const [, outcome] = await Promise.allSettled([first, waiting]);
  expect(outcome).toMatchObject({ reason: { code: 'TROUPE_WEB_USER_CHANGED' } });
  expect(await client.room('b').ask.post('z')).toBe(1);
});

it("does not continue one user's session in another's that a lost response has left", async () => {
  const { clientOf, signal } = await serve();
  const sessions = new Set<string>();
  let user = 'ann';
  const { ask, follow } = clientOf('', {
    headers: () => ({ authorization: user }),
    async fetch(request, init) {
      const isFirst = sessions.size === 0;
      sessions.add(JSON.parse(await request.clone().text()).session);
      const response = await fetch(request, init);
      if (!isFirst) return response;
      user = 'bob';
      throw new TypeError('The proxy lost the response.');
    },
  }).room('a');
  await follow.count(undefined, { signal }).next();
  user = 'ann';
  expect(await ask.post('x')).toBe(1);
  expect(sessions.size).toBe(2);
});

it('does not send a call on a socket that was opened with the cookie of another user', async () => {
  const { gateway, server, clientOf, ann, signal } = await serve({}, (api) => (request, response) => {
    request.headers.authorization ??= request.headers.cookie as string;
    api.handle(request, response);
  });
  gateway.acceptUpgrades(server, WebSocketServer);
  let [cookie, frames] = ['ann', 0];
  const { ask, follow } = clientOf('', {
    headers: {},
    fetch: (request, init) => fetch(request, { ...init, headers: { 'content-type': 'application/json', cookie } }),
    WebSocket: class extends WebSocket {
      constructor(url: string, protocols: string[]) {
        super(url, protocols, { headers: { cookie } });
        this.on('message', () => frames++);
      }
    },
  }).room('a');
  await follow.count(undefined, { signal }).next();
  await until(() => frames > 1, 'the session to move to the socket');
  cookie = 'bob';
  const upgraded = once(server, 'upgrade');
  await ask.post('x');
  expect(await take(ann.room('a').follow.events({}, { signal }), 1)).toMatchObject([{ event: 'bob: x' }]);
  expect((await upgraded)[0].headers.cookie).toBe('bob');
});

it('does not let one gateway authorize a different route of another that has the same name', async () => {
  const { system, gateway, ann, clientOf, signal } = await serve();
  using open = createGateway(system, {
    authenticate: () => ({ id: 'ann' }),
    routes: (expose) => ({ room: { post: expose.entity(Room, () => true).ask('echo', z.string()) } }),
  });
  let target: Pick<typeof open, 'fetch'> = gateway;
  const client = clientOf('ann', { fetch: (request) => target.fetch(request) });
  await client.room('a').follow.count(undefined, { signal }).next();
  await expect(client.room('bob:diary').ask.post('x')).rejects.toMatchObject({ code: 'TROUPE_WEB_FORBIDDEN' });
  target = open;
  await expect(client.room('bob:diary').ask.post('x')).rejects.toMatchObject({ code: 'TROUPE_WEB_NOT_FOUND' });
  expect(await ann.room('a').ask.post('x')).toBe(1);
});

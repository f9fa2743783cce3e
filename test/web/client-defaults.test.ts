/** A client without `defaults: '0.4'` behaves as in release 0.3.0. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { createClient } from 'troupe/client';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { Api } from './api.fixture.ts';
import { serve, take } from './server.fixture.ts';

const NAMES = ['ann', 'bob', 'ann', 'eve', 'bob'];
const headers = { authorization: 'ann' };

it.each(['option', 'global'])('runs each call and retry as the user that the %s fetch adds', async (kind) => {
  const { url, gateway, ann, signal } = await serve();
  const users = new AsyncLocalStorage<string>();
  let requests = 0;
  const send = async (request: Request): Promise<Response> => {
    if (requests++ < 3) throw new TypeError('offline');
    request.headers.set('authorization', users.getStore() as string);
    return await gateway.fetch(request);
  };
  onTestFinished(() => void vi.unstubAllGlobals());
  if (kind === 'global') vi.stubGlobal('fetch', send);
  const { ask } = createClient<Api>({ url, ...(kind === 'option' && { fetch: send }) }).room('a');
  await Promise.all(NAMES.map((name) => users.run(name, () => ask.post(name))));
  vi.unstubAllGlobals();
  const events = await take(ann.room('a').follow.events({}, { signal }), NAMES.length);
  expect(events.map(({ event }) => event).sort()).toEqual(NAMES.map((name) => `${name}: ${name}`).sort());
});

it('shares a request only among follows with the same headers', async () => {
  const { url, signal } = await serve();
  const users = new AsyncLocalStorage<string>();
  const senders: unknown[] = [];
  const { follow } = createClient<Api>({
    url,
    headers: () => ({ authorization: users.getStore() as string }),
    fetch(request, init) {
      senders.push(request.headers.get('authorization'));
      return fetch(request, init);
    },
  }).room('a');
  const greetings = NAMES.map((name) => users.run(name, () => take(follow.greeting(undefined, { signal }), 1)));
  expect(await Promise.all(greetings)).toEqual(NAMES.map((name) => [`hello ${name}`]));
  expect(senders.sort()).toEqual(['ann', 'bob', 'eve']);
});

it('opens no stream before its first read under the defaults of 0.3 (clientUsesSession)', async () => {
  const { url, checks, signal } = await serve();
  const { ask, follow, stream } = createClient<Api>({ url, headers }).room('a');
  const counts = follow.count(undefined, { signal });
  stream.answer(undefined, { signal });
  await ask.post('x');
  await ask.post('y');
  expect(checks).toEqual(['a', 'a']);
  expect(await take(counts, 1)).toEqual([2]);
  expect(checks).toEqual(['a', 'a', 'a']);
});

it('does not hold a call behind an unanswered call to the same key', async () => {
  const { url } = await serve();
  const { ask } = createClient<Api>({ url, headers }).room('a');
  const stop = new AbortController();
  const slow = ask.slow(20_000, { signal: stop.signal }).catch(({ code }) => code);
  expect(await ask.echo('read')).toBe('read');
  stop.abort();
  expect(await slow).toBe('TROUPE_WEB_CANCELLED');
});

it('never sends a call that has timed out while it waited for its headers', async () => {
  const { url, gateway } = await serve();
  const signedIn = Promise.withResolvers<typeof headers>();
  const send = vi.fn(gateway.fetch);
  const { ask } = createClient<Api>({ url, headers: () => signedIn.promise, fetch: send }).room('a');
  const unsent = { code: 'TROUPE_WEB_UNAVAILABLE', kind: 'unavailable' };
  await expect(ask.post('x', { timeout: 20 })).rejects.toMatchObject(unsent);
  signedIn.resolve(headers);
  expect(await ask.post('y')).toBe(1);
  expect(send).toHaveBeenCalledOnce();
});

it.each(['0.5', 0.4, null])('rejects the defaults %j', (defaults) => {
  expect(() => createClient({ url: 'http://localhost/api', defaults: defaults as never })).toThrow(
    expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }),
  );
});

it("sends the same requests with 'recommended' as with '0.4'", async () => {
  const { url, gateway } = await serve();
  const pathOf = async (defaults: '0.3' | '0.4' | 'recommended') => {
    const send = vi.fn(gateway.fetch);
    await createClient<Api>({ defaults, url, headers, fetch: send }).room('a').ask.post('x');
    return send.mock.calls[0]?.[0].url;
  };
  expect(await pathOf('recommended')).toBe(await pathOf('0.4'));
  expect(await pathOf('recommended')).not.toBe(await pathOf('0.3'));
});

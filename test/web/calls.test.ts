import { type ClientOptions, createClient, GatewayError } from 'troupe/client';
import { createGateway, type Expose, type GatewayUser } from 'troupe/web';
import { expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import { Counter, Jobs, Room, Vault } from './definitions.fixture.ts';
import { serve } from './server.fixture.ts';

/** Loses every other response after the server has sent it. */
function lossy(): typeof fetch {
  let count = 0;
  return async (request, init) => {
    const response = await fetch(request, init);
    await response.clone().text();
    if (count++ % 2 === 0) throw new TypeError('fetch failed');
    return response;
  };
}

it('applies a retried call to an entity, a queue or a workflow once', async () => {
  const { ann, clientOf, queues } = await serve();
  const client = clientOf('ann', { fetch: lossy() });
  expect([await client.room('a').ask.post('x'), await client.room('a').ask.post('x')]).toEqual([1, 2]);
  await client.job('j').ask.add('work');
  expect(await Array.fromAsync(queues.messages(Jobs))).toMatchObject([{ payload: 'work' }]);
  await client.sum('s').ask.begin(2);
  await client.sum('s').ask.add(1);
  await client.sum('s').ask.add(10);
  const last = { status: 'completed', progress: 11, output: 11 };
  expect((await Array.fromAsync(ann.sum('s').follow.progress())).at(-1)).toEqual(last);
  expect([await ann.sum('s').ask.get(), await ann.sum('none').ask.get()]).toEqual([last, null]);
  await expect(ann.sum('s').ask.cancel()).rejects.toMatchObject({ code: 'TROUPE_WORKFLOW_FINISHED' });
});

it('does not let a late repeat of a cancel delete a later message', async () => {
  const { ask } = (await serve()).ann.job('j');
  await ask.cancel(undefined, { requestId: '1' });
  await ask.add('work');
  await ask.cancel(undefined, { requestId: '1' });
  expect(await ask.get()).toBe('ready');
});

it('does not let the retry of an enqueue bring a cancelled message back', async () => {
  const { ann, clientOf } = await serve();
  const { ask } = ann.job('j');
  let cancels = 0;
  const cancelBeforeRetry: typeof fetch = async (request, init) => {
    const response = await fetch(request, init);
    await response.clone().text();
    if (cancels > 0 || (await ask.get()) === null) return response;
    cancels++;
    await ask.cancel();
    throw new TypeError('fetch failed');
  };
  await clientOf('ann', { fetch: cancelBeforeRetry }).job('j').ask.add('work');
  expect([cancels, await ask.get()]).toEqual([1, null]);
  await ask.add('other work');
  expect(await ask.get()).toBe('ready');
});

it("keeps one user's request ids and messages apart from another's", async () => {
  const { ann, clientOf } = await serve();
  const bob = clientOf('bob');
  const counts = [];
  for (const client of [ann, bob, ann, bob]) counts.push(await client.room('a').ask.post('x', { requestId: '1' }));
  expect(counts).toEqual([1, 2, 1, 2]);
  await ann.job('j').ask.add('one');
  await bob.job('j').ask.add('two');
  await bob.job('j').ask.cancel();
  expect([await ann.job('j').ask.get(), await bob.job('j').ask.get()]).toEqual(['ready', null]);
});

it('does not repeat a call to a plain actor, and reaches only actors of the exposed definition', async () => {
  const { system, ann, clientOf } = await serve();
  await system.spawn(Counter, undefined, { name: 'c' });
  await system.spawn(Vault, undefined, { name: 'vault' });
  const resending = (request: Request) => fetch(request.clone()).then(() => fetch(request));
  const add = (send: NonNullable<ClientOptions['fetch']>) => clientOf('ann', { fetch: send }).counter('c').ask.add();
  expect([await add(lossy()), await add(resending)]).toEqual([1, 2]);
  const [lose, sessions] = [lossy(), ['first', 'second']];
  const toNewSession = async (request: Request) => {
    const body = JSON.stringify({ ...((await request.json()) as object), session: sessions.shift() });
    return await lose(request.url, { method: 'POST', headers: request.headers, body });
  };
  await expect(add(toNewSession)).rejects.toMatchObject({
    code: 'TROUPE_WEB_OUTCOME_UNKNOWN',
    kind: 'outcome-unknown',
  });
  expect(await ann.counter('c').ask.add()).toBe(4);
  expect(await Array.fromAsync(ann.counter('c').stream.letters())).toEqual(['a', 'b', 'c']);
  for (const name of ['vault', 'none'])
    await expect(ann.counter(name).ask.add()).rejects.toMatchObject({ code: 'TROUPE_WEB_NOT_FOUND' });
});

it('rejects what is not exposed, allowed or valid, and changes nothing', async () => {
  const { ann, clientOf } = await serve();
  const { ask } = ann.room('a');
  const expectCode = (call: Promise<unknown>, code: string) => expect(call).rejects.toMatchObject({ code });
  // @ts-expect-error The handler is not exposed.
  await expectCode(ask.reset(), 'TROUPE_WEB_NOT_FOUND');
  // @ts-expect-error The input is a string.
  await expectCode(ask.post(1), 'TROUPE_WEB_REQUEST_INVALID');
  // @ts-expect-error The route has no input.
  await expectCode(ann.counter('c').ask.add(1), 'TROUPE_WEB_REQUEST_INVALID');
  await expectCode(ask.echo(new Blob([])), 'TROUPE_WEB_REQUEST_INVALID');
  await expectCode(ann.room('k'.repeat(257)).ask.post('x'), 'TROUPE_WEB_REQUEST_INVALID');
  await expectCode(ann.room('bob:a').ask.post('x'), 'TROUPE_WEB_FORBIDDEN');
  await expectCode(clientOf('ann 1').room('a').ask.post('x'), 'TROUPE_WEB_UNAUTHENTICATED');
  await expectCode(ask.post('x', { signal: AbortSignal.abort() }), 'TROUPE_WEB_CANCELLED');
  await expectCode(ask.post('x', { timeout: Infinity }), 'TROUPE_OPTION_INVALID');
  expectTypeOf(ask.post).returns.toEqualTypeOf<Promise<number>>();
  expect(await ask.post('x')).toBe(1);
});

it('passes on a Refusal, and only logs any other error', async () => {
  const { ann, curl, errors } = await serve();
  const refusal = await ann
    .room('a')
    .ask.fail(true)
    .catch((error: unknown) => error);
  expect(refusal).toBeInstanceOf(GatewayError);
  expect(refusal).toMatchObject({ code: 'TROUPE_REFUSED', message: 'The room is full.', data: { max: 2 } });
  expect(errors).toEqual([]);
  await expect(ann.room('a').ask.fail(false)).rejects.toMatchObject({ code: 'TROUPE_WEB_INTERNAL', kind: 'failed' });
  expect(errors).toMatchObject([{ route: 'room.fail', err: { message: 'password=hunter2' } }]);
  const operation = { id: 1, verb: 'ask', group: 'room', name: 'fail', key: 'a', input: [[false]], requestId: 'r' };
  const frame = { session: 's', serial: 1, received: 0, operations: [operation], closed: [], paused: [] };
  const plain = await curl('/room/a/fail', 'false');
  expect(plain.status).toBe(500);
  for (const text of [await plain.text(), await (await curl('/room/v2/rpc', JSON.stringify(frame))).text()]) {
    expect(text).toContain('TROUPE_WEB_INTERNAL');
    expect(text).not.toMatch(/hunter2|\.ts|stack/);
  }
});

it('carries values beyond JSON, as they were when the call was made', async () => {
  const { ann } = await serve();
  const make = () => [
    new Date(5),
    7n,
    new Map([[1, new Set('a')]]),
    Uint8Array.of(0, 255),
    -Infinity,
    undefined,
    Uint8Array.of(1).buffer,
  ];
  const value = make();
  const reply = ann.room('a/b ü').ask.echo(value);
  value.length = 0;
  expect(await reply).toEqual(make());
});

it('renews rejected credentials', async () => {
  const { clientOf } = await serve();
  const client = clientOf('ann', {
    headers: async ({ isRejected }) => ({ authorization: isRejected ? 'ann' : 'ann 1' }),
  });
  expect(await client.room('a').ask.post('x')).toBe(1);
});

it.each([
  [{ name: 'TokenExpiredError' }, true],
  [{ name: 'JsonWebTokenError', message: 'invalid signature' }, true],
  [{ code: 'ERR_JWT_EXPIRED' }, true],
  [{ name: 'JsonWebTokenError', message: 'error in secret or public key callback: timeout' }, false],
  [{ code: 'ERR_JWKS_TIMEOUT' }, false],
])('renews the token if authenticate throws %j: %s', async (fields, renews) => {
  const { clientOf, faults } = await serve();
  faults.authenticate.push(Object.assign(new Error(), fields));
  const attempts: boolean[] = [];
  const headers = ({ isRejected }: { isRejected: boolean }) => {
    attempts.push(isRejected);
    return { authorization: 'ann' };
  };
  await clientOf('ann', { headers }).room('a').ask.post('x');
  expect(attempts.filter(Boolean)).toHaveLength(Number(renews));
});

it('reports whether a call that failed may have taken effect', async () => {
  const { clientOf } = await serve();
  const post = (options: Parameters<typeof clientOf>[1]) => clientOf('ann', options).room('a').ask.post('x');
  const never = () => new Promise<never>(() => {});
  await expect(post({ headers: never, timeout: 20 })).rejects.toMatchObject({
    code: 'TROUPE_WEB_UNAVAILABLE',
    kind: 'unavailable',
  });
  const unknown = { kind: 'outcome-unknown', data: { requestId: expect.any(String) } };
  await expect(post({ fetch: never, timeout: 20 })).rejects.toMatchObject(unknown);
  const statuses = [502, 403];
  const proxy = async () => new Response('no', { status: statuses.shift() as number });
  await expect(post({ fetch: proxy })).rejects.toMatchObject({ ...unknown, code: 'TROUPE_WEB_FORBIDDEN' });
  const page = async () => new Response('<html>', { headers: { 'content-type': 'text/html' } });
  await expect(post({ fetch: page })).rejects.toMatchObject({ code: 'TROUPE_WEB_NOT_FOUND' });
});

it('rejects a wrong list of routes at startup', async () => {
  const { system } = await serve();
  const room = (expose: Expose<GatewayUser>) => expose.entity(Room, () => true);
  const routes: ((expose: Expose<GatewayUser>) => unknown)[] = [
    // @ts-expect-error There is no such handler.
    (expose) => room(expose).ask('missing'),
    // @ts-expect-error There is no such view.
    (expose) => room(expose).view('secret'),
    // @ts-expect-error This is no schema.
    (expose) => room(expose).ask('post', String),
    // @ts-expect-error `authorize` is required.
    (expose) => expose.entity(Room).events(),
    // @ts-expect-error The schema does not fit the handler. At run time, the list is not a route.
    (expose) => [room(expose).ask('post', z.number())],
  ];
  const invalid = expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' });
  const authenticate = () => ({ id: 'ann' });
  for (const make of routes)
    expect(() => createGateway(system, { authenticate, routes: (e) => ({ a: { b: make(e) as never } }) })).toThrow(
      invalid,
    );
  for (const wrong of [{ origins: ['*'] }, { prefix: 'api' }, { limits: { depth: 0 } }])
    expect(() => createGateway(system, { authenticate, routes: () => ({}), ...wrong })).toThrow(invalid);
  expect(() => createClient({ url: '/api', user: null })).toThrow(invalid);
});

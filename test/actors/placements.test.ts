/** Calls, values and errors behave alike wherever the called code runs. */

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { type AskOptions, createSystem, move, type RefOf, Refusal, share, type TroupeError } from 'troupe';
import { nats } from 'troupe/nats';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { first } from '../cluster/fixtures/systems.ts';
import { type Call, Callee, CONVERTED, calleeTask, Money, OutOfStock, UNSENDABLE } from './fixtures/callee.ts';

type Send = (call: Call, options?: Pick<AskOptions, 'signal'>) => Promise<unknown>;

const OPTIONS = { askTimeout: 50_000, logLevel: 'fatal', handleSigterm: false } as const;

const sendTo =
  (ref: RefOf<typeof Callee>): Send =>
  (call, options) =>
    ref.ask.run(call, options);

const PLACEMENTS: Record<string, (resources: AsyncDisposableStack) => Promise<Send>> = {
  'the main thread': async (resources) => sendTo(await resources.use(await createSystem(OPTIONS)).spawn(Callee)),
  async 'a worker'(resources) {
    const system = resources.use(await createSystem({ ...OPTIONS, nodes: 1 }));
    return sendTo(await system.spawn(Callee, undefined, { node: 'n1' }));
  },
  async 'a compute task'(resources) {
    const system = resources.use(await createSystem({ ...OPTIONS, compute: { threads: 1 } }));
    return (call, options) => system.compute(calleeTask, call, options);
  },
  async 'another process'(resources) {
    const { urls } = resources.use(await startNats());
    const child = fork(new URL('./fixtures/callee-process.ts', import.meta.url), urls, { execArgv: [] });
    const exited = once(child, 'exit');
    resources.defer(async () => {
      child.kill('SIGKILL');
      await exited;
    });
    const cluster = nats({ servers: urls, name: 'placements', process: 'caller' });
    return sendTo(
      await first(resources.use(await createSystem({ ...OPTIONS, definitions: [Callee], cluster })), Callee),
    );
  },
};

const VALUES = {
  undefined: undefined,
  primitives: [null, true, -0, Number.NaN, 2 ** 53, 2n ** 70n, '', '漢字', '\ud800'],
  'an object that looks like an outcome': { error: 'none', value: undefined },
  'unusual objects': [Object.create(null), JSON.parse('{"__proto__":1}'), new Array(3)],
  collections: new Map([[{ id: 1 }, new Set([new Date(0), /a/gu])]]),
  binaries: [Buffer.from('text'), new Float64Array([1.5]), new DataView(new ArrayBuffer(2)), new ArrayBuffer(0)],
  'web classes': [new URL('file:///report?page=2'), new URLSearchParams('a=1&a=2')],
  'a registered instance': new Money(250),
  'an error as a value': Object.assign(new RangeError('too high'), { limit: 3 }),
  'a large buffer': Buffer.alloc(1 << 20, 'image'),
  'large texts': ['a'.repeat(300_000), '漢'.repeat(300_000), `${'é'.repeat(300_000)}\ud800`],
  'many rows': Array.from({ length: 5_000 }, (_, id) => ({ id, name: `row ${id}` })),
};

const HTTP_ERROR = { name: 'HttpError', message: 'unavailable', status: 503 };
const ERRORS = [
  ['builtIn', TypeError, { message: 'outer', cause: expect.any(SyntaxError) }],
  ['aggregate', AggregateError, { errors: [expect.any(RangeError)] }],
  ['abort', DOMException, { name: 'AbortError', message: 'too late' }],
  ['refusal', Refusal, { code: 'TROUPE_REFUSED', message: 'not today' }],
  ['registered', OutOfStock, { message: 'sold out', item: 'lamp' }],
  ['withFunction', RangeError, HTTP_ERROR],
  ['nested', Error, { cause: HTTP_ERROR }],
  ['frozen', RangeError, HTTP_ERROR],
  ['zod', Error, { name: 'ZodError', issues: [{ code: 'invalid_type', path: ['age'] }] }],
  ['node', TypeError, { code: 'ERR_INVALID_URL', input: 'not a URL' }],
] as const;

const rejectedAt = (path: RegExp) => ({ code: 'TROUPE_VALUE_REFUSED', data: { path: expect.stringMatching(path) } });

for (const [placement, start] of Object.entries(PLACEMENTS)) {
  const isRemote = placement === 'another process';

  describe.skipIf(isRemote && !hasNatsServer())(`a call to ${placement}`, { timeout: 60_000 }, () => {
    const resources = new AsyncDisposableStack();
    let send: Send;
    beforeAll(async () => {
      send = await start(resources);
    }, 60_000);
    afterAll(() => resources.disposeAsync(), 60_000);
    const call = (name: Call['name'], argument: unknown): Promise<unknown> => send({ name, argument });

    it.each(Object.entries(VALUES))('carries %s in both directions', async (_, value) => {
      expect(await call('echo', value)).toSatisfy((reply) => isDeepStrictEqual(reply, value));
    });

    it.each(Object.entries(CONVERTED))('turns %s into plain data', async (name, [value, expected]) => {
      expect([await call('echo', value), await call('converted', name)]).toStrictEqual([expected, expected]);
    });

    it.each(Object.entries(UNSENDABLE))('rejects %s with its path', async (name, value) => {
      await expect(call('echo', value)).rejects.toMatchObject(rejectedAt(/^\w+\.argument$/));
      await expect(call('unsendable', name)).rejects.toMatchObject(rejectedAt(/^\w+\.part$/));
    });

    it('keeps cycles and repeated objects', async () => {
      const list: unknown[] = new Array(2).fill(Buffer.alloc(100_000));
      list.push(list);
      const reply = (await call('echo', list)) as unknown[];
      expect([reply[0] === reply[1], reply[2] === reply, reply === list]).toEqual([true, true, false]);
    });

    it("does not change the caller's argument", async () => {
      const list = [1];
      await call('setFirst', list);
      expect(list).toEqual([1]);
    });

    it('unwraps a shared value', async () => {
      expect(await call('echo', share({ id: 1 }))).toEqual({ id: 1 });
    });

    it(isRemote ? 'rejects shared memory' : 'shares a SharedArrayBuffer', async () => {
      const counters = new Int32Array(new SharedArrayBuffer(8));
      if (isRemote) return await expect(call('setFirst', counters)).rejects.toMatchObject(rejectedAt(/argument/));
      await call('setFirst', counters);
      ((await call('echo', counters)) as Int32Array)[1] = 8;
      expect([...counters]).toEqual([7, 8]);
    });

    it.each(['echoLater', 'thenable'] as const)('awaits the result of %s', async (name) => {
      expect(await call(name, 5)).toBe(5);
    });

    it('takes each argument of a burst at the time of its call', async () => {
      const page = Buffer.alloc(16_384);
      const replies = Array.from({ length: 200 }, (_, index) => call('echo', page.fill(index)));
      const { buffer } = new Uint8Array([1, 2]);
      const moved = call('moveBack', move(buffer));
      expect(buffer.detached).toBe(true);
      await expect(call('echo', () => {})).rejects.toMatchObject(rejectedAt(/argument/));
      const pages = (await Promise.all(replies)) as Buffer[];
      expect(pages.findIndex((reply, index) => !reply.equals(page.fill(index)))).toBe(-1);
      expect([...new Uint8Array((await moved) as ArrayBuffer)]).toEqual([1, 2]);
    });

    it.each(ERRORS)('keeps the class, fields and stack of the error %s', async (name, Class, fields) => {
      const reply = call('raise', name);
      await expect(reply).rejects.toBeInstanceOf(Class);
      await expect(reply).rejects.toMatchObject({ ...fields, stack: expect.stringContaining('callee.ts') });
    });

    it.each([undefined, null, 'text', { status: 404 }])('rejects with the thrown value %j', async (reason) => {
      expect(await Promise.allSettled([call('rejectWith', reason)])).toEqual([{ status: 'rejected', reason }]);
    });

    it('is cancelled by its signal, and the next call works', async () => {
      const controller = new AbortController();
      const request = { name: 'echoLater', argument: 1 } as const;
      const reply = send(request, { signal: controller.signal });
      controller.abort('no longer needed');
      const { code, kind, cause } = (await reply.catch((error) => error)) as TroupeError;
      expect({ [code]: kind, cause }).toBeOneOf([
        { TROUPE_ASK_CANCELLED: 'outcome-unknown', cause: 'no longer needed' },
        { TROUPE_COMPUTE_CANCELLED: 'cancelled', cause: 'no longer needed' },
      ]);
      const unsent = send(request, { signal: controller.signal });
      await expect(unsent).rejects.toMatchObject({ kind: 'cancelled', cause: 'no longer needed' });
      expect(await send(request)).toBe(1);
    });
  });
}

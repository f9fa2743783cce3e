import { inspect } from 'node:util';
import { registerClass } from '@troupe/protocol';
import { describe, expect, test } from 'vitest';
import { IN_PROCESS, PORTABLE } from '../testing/paths.fixture.ts';

class Socket {}
class Declined extends RangeError {
  amount = 7;
  retry = () => {};
}
registerClass('test.Declined', Declined);

const failure = <T extends object>(fields: T) => Object.assign(new Error('failed'), fields);

describe.each([...IN_PROCESS, ...PORTABLE])('in %s, an error', (_, send) => {
  test('keeps its class and sendable fields, also as a cause and when it is sent on', () => {
    const { cause, errors } = send(send(new AggregateError([new Declined('a')], 'b', { cause: new Declined('a') })));
    for (const error of [cause, errors[0]]) {
      expect(error).toBeInstanceOf(Declined);
      expect({ ...error }).toEqual({ amount: 7, unsent: 'Left out error.retry, got a function.' });
    }
  });

  test('keeps the status and headers of a response object, without its cookies', () => {
    const response = new Response(null, { status: 429, headers: { 'retry-after': '3', 'set-cookie': 'id=1' } });
    expect(send(failure({ response })).response).toEqual({
      status: 429,
      statusText: '',
      ok: false,
      headers: { 'retry-after': '3' },
      body: null,
    });
  });

  test('keeps the sendable parts of a field, with their cycles', () => {
    const data = { list: [{ id: 1, socket: new Socket() }], self: {}, error: {} };
    data.self = data;
    const received = send((data.error = failure({ data })));
    expect(received.data.list).toEqual([{ id: 1 }]);
    expect(received.data.self).toBe(received.data);
    expect(received.data.error).toBe(received);
    expect(data.list[0]?.socket).toBeInstanceOf(Socket);
  });

  test('loses only its symbol keys and throwing getters', () => {
    const error = Object.defineProperty(failure({ id: 1, [Symbol('brand')]: true }), 'body', {
      get: () => JSON.parse('{'),
    });
    expect({ ...send(error) }).toEqual({
      id: 1,
      unsent: expect.stringMatching(/brand.*error\.body, got an accessor that throws/),
    });
  });

  test('keeps the fields that its class defines with getters, also when it is sent on', () => {
    class Overdrawn extends Error {
      readonly #limits = { daily: 5 };
      get limits(): object {
        return this.#limits;
      }
      get socket(): Socket {
        return new Socket();
      }
      get repeated(): Overdrawn {
        return new Overdrawn();
      }
    }
    const { limits, unsent } = send(send(new Overdrawn())) as Overdrawn & { unsent: string };
    expect([limits, unsent]).toEqual([{ daily: 5 }, expect.stringContaining('error.socket')]);
    const full = new (Reflect.get(globalThis, 'QuotaExceededError'))('full', { quota: 10, requested: 12 });
    const { name, message, code, quota, requested } = send(send(full));
    expect([name, message, code, quota, requested]).toEqual(['QuotaExceededError', 'full', full.code, 10, 12]);
  });

  test('keeps the constants of its class, even if the class never calls Error', () => {
    function NotFound() {}
    NotFound.prototype = Object.assign(Object.create(Error.prototype), {
      constructor: NotFound,
      status: 404,
      expose: true,
    });
    const received = send(Reflect.construct(NotFound, []));
    expect([received.constructor.name, received.status, received.expose]).toEqual(['NotFound', 404, true]);
  });

  test.each([
    { request: { url: '/', headers: { Authorization: 'hunter2' } } },
    { request: { headers: new Headers({ 'x-api-key': 'hunter2' }) } },
    { options: { url: '/?key=hunter2' }, socket: new Socket() },
    { response: { config: { data: 'hunter2', adapter() {} } } },
    { client: { apiKey: 'hunter2', headers: { cookie: 'hunter2' }, fetch() {} } },
  ])('does not carry the credentials in %o', (fields) => {
    const received = send(failure({ status: 401, ...fields }));
    expect(received.status).toBe(401);
    expect(inspect(received, { depth: null, showHidden: true })).not.toContain('hunter2');
  });

  test('keeps data that only has the name of a request or a credential', () => {
    const fields = { request: { id: 1 }, options: ['a'], token: '}', problems: { password: 'too short' } };
    expect({ ...send(failure(fields)) }).toEqual(fields);
    expect(send(failure({ ...fields, socket: new Socket() }))).toMatchObject(fields);
  });
});

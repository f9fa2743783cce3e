import { createSystem } from 'troupe';
import { instrument, requestContext, withRequestContext } from 'troupe/telemetry';
import { beforeAll, describe, expect, it } from 'vitest';
import { onEveryHost, type Stage } from '../actors/hosts.ts';
import { collect } from '../collect.ts';
import { until } from '../until.ts';
import { Service } from './fixtures/service.ts';

const as = <R>(id: string, body: () => R): R => withRequestContext({ id }, body);

function propagation(stage: Stage): void {
  beforeAll(async () => void (await instrument(stage.system)));
  const spawn = (node: string) => stage.system.spawn(Service, undefined, { node });

  it('follows asks and tells over several hops, and stays with its own request', async () => {
    const [first, second] = [await spawn(stage.here), await spawn(stage.there)];
    const ids = ['ann', 'bob', undefined, 'cy'];
    const replies = ids.map((id) => withRequestContext({ id }, () => first.ask.relay(second)));
    expect(await Promise.all(replies)).toEqual(ids);
    expect(await second.ask.notes()).toEqual(ids.map((id) => ['relayed', id]));
  });

  it('stays with a stashed message', async () => {
    const service = await spawn(stage.here);
    as('ann', () => service.tell.whenOpen('tell'));
    const asked = as('bob', () => service.ask.whenOpen('ask'));
    as('cy', () => service.tell.open());
    await asked;
    expect(await service.ask.notes()).toEqual([
      ['tell', 'ann'],
      ['ask', 'bob'],
    ]);
  });

  it('applies to every step of a stream', async () => {
    const service = await spawn(stage.here);
    expect(await as('ann', () => collect(service.stream.ids()))).toEqual(['ann', 'ann']);
    expect(await as('bob', () => collect(service.stream.plainIds()))).toEqual(['bob']);
  });

  it('does not reach the message of a timer', async () => {
    const service = await spawn(stage.here);
    await as('ann', () => service.ask.later());
    await stage.until(async () => (await service.ask.notes()).length > 0);
    expect(await service.ask.notes()).toEqual([['timer', undefined]]);
  });
}

onEveryHost('the request context', {}, propagation);
onEveryHost('the request context with a logical clock', { clock: 'vector', trace: true }, (stage) => {
  propagation(stage);

  it('leaves the timestamp on the message', async () => {
    const service = await stage.system.spawn(Service, undefined, { node: stage.here });
    expect(await as('ann', () => service.ask.stamp())).toBeDefined();
  });
});

it('the request context reaches a node with redelivery, also after the node restarts', async () => {
  await using system = await createSystem({
    nodes: [{ name: 'n1', redeliver: 'begun' }],
    logLevel: 'fatal',
  });
  await using _telemetry = await instrument(system);
  const service = await system.spawn(Service, undefined, { node: 'n1' });
  as('ann', () => service.tell.note('held'));
  expect(await service.ask.notes()).toEqual([['held', 'ann']]);
  await system.kill('n1');
  await system.whenUp('n1');
  await until(async () => (await as('bob', () => service.ask.id())) === 'bob', 'the instrumentation of the new thread');
});

it('the request context travels only while the system is instrumented', async () => {
  await using system = await createSystem();
  const service = await system.spawn(Service);
  const seen = () => as('ann', () => service.ask.id());
  expect(await seen()).toBeUndefined();
  const telemetry = await instrument(system);
  expect(await seen()).toBe('ann');
  await telemetry[Symbol.asyncDispose]();
  expect(await seen()).toBeUndefined();
  await using _again = await instrument(system);
  expect(await seen()).toBe('ann');
});

describe('withRequestContext', () => {
  it('adds, replaces and removes values for the duration of the call', () => {
    withRequestContext({ a: '1', b: '2', c: '3' }, () => {
      expect(withRequestContext({ b: 'x', c: undefined, d: '4' }, requestContext)).toEqual({ a: '1', b: 'x', d: '4' });
      expect(requestContext()).toEqual({ a: '1', b: '2', c: '3' });
    });
    expect(requestContext()).toEqual({});
  });

  it.each([
    [{ id: 7 }, "'id' in the request context"],
    [{ 'troupe:traceparent': 'x' }, "does not start with 'troupe:'"],
    [{ id: 'x'.repeat(9_000) }, 'at most 8192 characters'],
    [null, 'the request context'],
  ])('rejects invalid values (%#)', (values, message) => {
    expect(() => withRequestContext(values as never, () => {})).toThrow(
      expect.objectContaining({ code: 'TROUPE_OPTION_INVALID', message: expect.stringContaining(message) }),
    );
  });
});

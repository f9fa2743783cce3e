import { defineActor } from 'troupe';
import { defineService } from 'troupe/service';
import { testSystem } from 'troupe/testkit';
import { describe, expect, it, onTestFinished } from 'vitest';
import { codeOf, simulate } from '../dht/fixtures/simulate.ts';
import { Foldless, Prober, probe } from './fixtures/probe.ts';

const nodes = { a: 'main', b: 'main' };
const failureOf = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => expect.unreachable(),
    (error: unknown) => error,
  );

async function started() {
  const system = testSystem();
  onTestFinished(() => system[Symbol.asyncDispose]());
  const handle = await Prober.start(system, { nodes, storage: 'memory', options: { start: 10 } });
  const received = async () =>
    [...(await handle.status()).values()].map((status) => (status instanceof Error ? status : status.details));
  return { system, handle, received };
}

describe('a request', () => {
  it('reaches the chosen member, and its machine', async () => {
    const { handle, received } = await started();
    expect(await handle.request({ kind: 'status' }, { member: 'b' })).toBe('b');
    expect(await handle.request({ kind: 'add', value: 2 })).toBe(12);
    expect(await received()).toEqual([['add'], ['status']]);
  });

  it('is not repeated once it was delivered, and the next one tries another member', async () => {
    const { system, handle, received } = await started();
    const failure = failureOf(handle.request({ kind: 'hang' }, { timeout: 5_000 }));
    await system.advance(5_000);
    expect(await failure).toMatchObject({ code: 'TROUPE_SERVICE_OUTCOME_UNKNOWN', kind: 'outcome-unknown' });
    expect(await received()).toEqual([['hang'], []]);
    expect(await handle.request({ kind: 'status' })).toBe('b');
  });

  it('is not repeated at another member if the first one stops before it replies', () =>
    simulate(2, async (system, world) => {
      const handle = await Prober.start(system, { nodes: { a: 'n1', b: 'n2' }, storage: 'memory' });
      const failure = codeOf(handle.request({ kind: 'hang' }, { timeout: 5_000 }));
      await world.sleep(100);
      await system.removeNode('n1');
      expect(await failure).toBe('TROUPE_SERVICE_OUTCOME_UNKNOWN');
      expect([...(await handle.status())].find(([id]) => id === 'b')?.[1]).toMatchObject({ details: [] });
    }));

  it('is repeated at another member if it is idempotent', async () => {
    const { system, handle } = await started();
    const reply = handle.request({ kind: 'hang-on-a' });
    await system.advance(1_000);
    expect(await reply).toBe('b');
  });

  it('has no unknown outcome if it is read-only', async () => {
    const { system, handle, received } = await started();
    const failure = failureOf(handle.request({ kind: 'hang-read' }, { timeout: 2_000 }));
    await system.advance(2_000);
    expect(await failure).toMatchObject({ code: 'TROUPE_SERVICE_TIMEOUT', kind: 'timeout' });
    expect(await received()).toEqual([['hang-read'], ['hang-read']]);
  });

  it('is cancelled only if it can have had no effect', async () => {
    const { handle, received } = await started();
    const controller = new AbortController();
    const { signal } = controller;
    const sent = (['hang', 'hang-read'] as const).map((kind) => failureOf(handle.request({ kind }, { signal })));
    controller.abort();
    const late = failureOf(handle.request({ kind: 'throw' }, { signal }));
    const kinds = ['outcome-unknown', 'cancelled', 'cancelled'];
    expect(await Promise.all([...sent, late])).toMatchObject(kinds.map((kind) => ({ kind })));
    expect(await late).toMatchObject({ code: 'TROUPE_SERVICE_CANCELLED' });
    expect((await received()).flat()).not.toContain('throw');
  });

  it('skips a stopped member, and is unavailable if it names that member', async () => {
    const { system, handle } = await started();
    await system.stop((await system.whereis('Prober/a')) ?? expect.unreachable());
    expect(await handle.request({ kind: 'status' })).toBe('b');
    const failure = failureOf(handle.request({ kind: 'hang' }, { member: 'a', timeout: 500 }));
    await system.advance(500);
    expect(await failure).toMatchObject({ code: 'TROUPE_SERVICE_UNAVAILABLE', kind: 'unavailable' });
    using attached = await Prober.attach(system);
    expect([...(await attached.status())]).toMatchObject([
      ['a', { kind: 'unavailable' }],
      ['b', { node: 'main' }],
    ]);
  });

  it('reports a member with too many open requests', async () => {
    const { system, handle } = await started();
    const member = (await system.whereis('Prober/a')) as { ask: { request(...args: unknown[]): Promise<unknown> } };
    // Each of these asks ends with an error, and their stack traces would take seconds.
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 0;
    onTestFinished(() => void Object.assign(Error, { stackTraceLimit }));
    for (let open = 0; open < 16_384; open++)
      member.ask.request({ kind: 'request', request: { kind: 'hang' } }, { timeout: 1_000 }).catch(() => {});
    const failure = failureOf(handle.request({ kind: 'hang' }, { member: 'a', timeout: 50 }));
    await system.advance(50);
    expect(await failure).toMatchObject({ code: 'TROUPE_SERVICE_OVERLOADED', kind: 'overloaded' });
    await system.advance(1_000);
  });

  it('does not crash a second member after it has crashed one', async () => {
    const { system, handle, received } = await started();
    const failure = await failureOf(handle.request({ kind: 'throw-read' }));
    expect(failure).toMatchObject({ code: 'TROUPE_SERVICE_FAILED', message: expect.stringContaining('on purpose') });
    await system.advance(2_000);
    expect(await received()).toEqual([[], []]);
  });

  it('names the missing fold of a core that persists', async () => {
    await using system = testSystem();
    const handle = await Foldless.start(system, { nodes, storage: 'memory' });
    await expect(handle.request({ kind: 'put', key: 'k', value: 1 })).rejects.toThrow(/that persists to have fold/);
  });

  it('is rejected before it is sent if it is invalid', async () => {
    const { system, handle, received } = await started();
    const deep = Array.from({ length: 460 }).reduce((inner) => [inner], null);
    for (const value of [() => {}, new AbortController(), await system.whereis('Prober/a'), deep])
      expect(await failureOf(handle.request({ kind: 'put', key: 'k', value }))).toMatchObject({ kind: 'invalid' });
    for (const options of [{ member: 'c' }, { member: 7 }, { timeout: '7' }, { node: 'a' }, null])
      expect(await failureOf(handle.request({ kind: 'hang' }, options as never))).toMatchObject({ kind: 'invalid' });
    using attached = await Prober.attach(system);
    const unknownMember = failureOf(attached.request({ kind: 'hang' }, { member: 'c' }));
    await system.advance(10);
    expect(await unknownMember).toMatchObject({ kind: 'invalid' });
    expect(await received()).toEqual([[], []]);
  });
});

describe('a handle', () => {
  it('ends its own calls when it closes, and leaves the service running', async () => {
    const { system, handle } = await started();
    const attached = await Prober.attach(system);
    const pending = failureOf(attached.request({ kind: 'hang' }, { timeout: Infinity }));
    await attached.close();
    expect(await pending).toMatchObject({ kind: 'outcome-unknown' });
    for (const call of [attached.request({ kind: 'status' }), attached.status(), attached.subscribe(() => {})])
      await expect(call).rejects.toMatchObject({ code: 'TROUPE_SERVICE_CLOSED', kind: 'closed' });
    expect(await handle.request({ kind: 'status' })).toBe('a');
  });

  it('receives indications until its subscription or the handle closes', async () => {
    const { system, handle } = await started();
    const attached = await Prober.attach(system);
    const seen: string[] = [];
    const first = await handle.subscribe((value, member) => void seen.push(`first ${member} ${value}`));
    await attached.subscribe((value, member) => void seen.push(`second ${member} ${value}`));
    const indicate = async (member: string, value: number) => {
      await handle.request({ kind: 'indicate', value }, { member });
      await system.advance(0);
    };
    await indicate('a', 1);
    await first.close();
    await indicate('b', 2);
    await attached.close();
    await indicate('b', 3);
    expect(seen).toEqual(['first a 1', 'second a 1', 'second b 2']);
  });

  it('attaches only to a running service of its own definition', async () => {
    const { system } = await started();
    const Client = defineActor(import.meta, 'Client', {
      init: () => ({}),
      on: {
        async attach(_state, _: undefined, ctx) {
          const first = await Prober.attach(ctx);
          const isCached = first === (await Prober.attach(ctx));
          return [isCached, await Foldless.attach(ctx, { name: 'Prober' }).catch(({ code }) => code)];
        },
      },
    });
    expect(await (await system.spawn(Client)).ask.attach()).toEqual([true, 'TROUPE_OPTION_INVALID']);
    await expect(Foldless.attach(system)).rejects.toMatchObject({ code: 'TROUPE_SERVICE_NOT_RUNNING' });
  });
});

it.each([
  { version: 2 },
  { isReadOnly: true },
  { machine: {} },
  { tickMilliseconds: '1' },
  { storage: 'memory' },
  null,
])('defineService rejects the settings %j', (settings) => {
  expect(() => defineService(import.meta, 'Invalid', probe, settings as never)).toThrow(
    expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }),
  );
});

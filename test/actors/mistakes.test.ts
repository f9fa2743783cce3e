/** Beginners' mistakes. Each error message must be enough to fix the mistake. */

import { inspect } from 'node:util';
import { createSystem, defineActor, defineTask, defineTopic } from 'troupe';
import { describe, expect, it, vi } from 'vitest';
import { Worker } from './fixtures/worker.ts';
import { onEveryHost } from './hosts.ts';

const init = () => ({});
const Nothing = defineTask(import.meta, 'Nothing', () => {});

/** Returns the message of the error that `make` throws. */
function refusal(make: () => unknown): string {
  try {
    make();
  } catch (error) {
    return (error as Error).message;
  }
  return 'nothing';
}
const define = (meta: unknown, name: unknown, spec: unknown): string =>
  refusal(() => defineActor(meta as never, name as never, spec as never));
const start = (options: unknown): Promise<string> =>
  createSystem(options as never).then(
    async (system) => {
      await system[Symbol.asyncDispose]();
      return 'nothing';
    },
    (error: Error) => error.message,
  );

describe('a definition', () => {
  it('without import.meta reports what was passed instead', () => {
    expect(define('Counter', { init, on: {} }, undefined)).toBe(
      'Expected import.meta as the first argument, with the url of the module (in a bundle, use the plugin in troupe/bundler), got url: undefined, in a definition.',
    );
  });

  it('without a name or a spec reports which argument is wrong', () => {
    expect(define(import.meta, { init, on: {} }, undefined)).toMatch(/as the second argument, got an object/);
    expect(define(import.meta, '', { init, on: {} })).toMatch(/a non-empty string, .*got ''/);
    expect(define(import.meta, 'Mute', undefined)).toMatch(/an object with init and on .*got undefined/);
  });

  it.each([
    [
      { init, on: {}, mailbx: {} },
      "only the properties init, on, behaviours, hooks, signals, mailbox, supervision, resume, rejects, lateSends, version, migrate, routingKeys, got 'mailbx'",
    ],
    [{ init, on: {}, restart: 'permanent' }, "got 'restart'"],
    [
      { init, on: {}, mailbox: { capcity: 3 } },
      "the options of mailbox to be among capacity, overflow, kinds, got 'capcity'",
    ],
    [
      { init, on: { a() {} }, mailbox: { kinds: { a: { overflw: 'fail' } } } },
      "mailbox.kinds.a to be among overflow, key, got 'overflw'",
    ],
    [
      { init, on: {}, supervision: { strtegy: 'one-for-all' } },
      "supervision to be among strategy, intensity, period, autoShutdown, got 'strtegy'",
    ],
  ])('with a misspelled option names it and lists the valid ones: %o', (spec, message) => {
    expect(define(import.meta, 'Misspelt', spec)).toContain(message);
  });

  it('with an async init says where to do asynchronous work', () => {
    expect(define(import.meta, 'Hasty', { init: async () => ({}), on: {} })).toContain(
      'init to be synchronous (do asynchronous work in hooks.started), got an async function',
    );
  });
});

describe('createSystem', () => {
  it.each([
    [
      { supervision: { intensty: 3 } },
      "the options of supervision to be among strategy, intensity, period, autoShutdown, got 'intensty'",
    ],
    [
      { nodes: 1, compute: { thread: 3 } },
      "the options of compute to be among threads, queueMax, threadsMin, resourceLimits, hangTimeout, got 'thread'",
    ],
    [{ nodes: 1, clock: { kind: 'lamport', offset: 3 } }, "the options of the lamport clock to be none, got 'offset'"],
    [
      { nodes: [{ name: 'a', redelivr: 'begun' }] },
      "the options of a node to be among name, resourceLimits, restarts, restartPeriod, backoff, hangTimeout, redeliver, got 'redelivr'",
    ],
    [
      { nodes: [{ name: 'a', backoff: { minimum: 5 } }] },
      "the options of the backoff of node a to be among min, max, factor, jitter, got 'minimum'",
    ],
    [
      { nodes: [{ name: 'a', backoff: { factor: 0 } }] },
      'the backoff of node a to be numbers with 0 ≤ min ≤ max, factor ≥ 1',
    ],
    [{ nodes: [{ name: 'a', backoff: { min: '5' } }] }, 'the backoff of node a to be numbers'],
    [{ nodes: [{ name: 'a', hangTimeout: true }] }, 'the hangTimeout of node a to be a positive number'],
    [{ nodes: [{ name: 'a', restartPeriod: '5' }] }, 'the restartPeriod of node a to be a positive number'],
    [{ supervision: { period: '50' } }, 'supervision.period to be a positive number'],
    [{ nodes: [5] }, 'each entry of nodes that is not a name to be an object of options, got 5'],
    [{ nodes: [{}] }, 'the name of a node to be up to 64 letters'],
  ])('with a misspelled or misplaced option names it and says what is allowed: %o', async (options, message) => {
    expect(await start(options)).toContain(message);
  });
});

onEveryHost('a mistake', { supervision: { intensity: 1_000 } }, (stage) => {
  it('in a payload is reported with a stack that includes the sending line', async () => {
    const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
    const sent = () => worker.tell.put({ to: [() => {}] });
    expect(sent).toThrow(
      expect.objectContaining({
        message: expect.stringContaining('payload.to[0], got a function'),
        stack: expect.stringContaining('mistakes.test.ts'),
      }),
    );
    const { stackTraceLimit } = Error;
    expect(sent).toThrow();
    expect(Error.stackTraceLimit).toBe(stackTraceLimit);
  });

  it('in the definition passed to spawn reports what was passed instead', async () => {
    const spawn = (definition: unknown) =>
      stage.system.spawn(definition as never).catch((error: Error) => error.message);
    expect(await spawn({})).toBe('Expected a definition made by defineActor, got an object.');
    expect(await spawn('Worker')).toMatch(/got 'Worker'/);
    expect(await spawn(class {})).toMatch(/got a function/);
  });

  it('of loading Troupe twice is distinguished from an invalid definition', async () => {
    vi.resetModules();
    const other = await import('troupe');
    const actor = other.defineActor(import.meta, 'Other', { init, on: {} });
    const task = other.defineTask(import.meta, 'other', () => {});
    const { system } = stage;
    const got = /got one from another copy of Troupe\. .*`npm ls troupe`/;
    await expect(system.spawn(actor)).rejects.toThrow(got);
    await expect(system.compute(task)).rejects.toThrow(got);
  });

  it('in a name shows the name', async () => {
    await expect(stage.system.spawn(Worker, undefined, { name: '' })).rejects.toThrow(
      "Expected a name to be a non-empty string, got ''.",
    );
    for (const name of [5, undefined, ''])
      await expect(stage.system.whereis(name as never)).rejects.toThrow('Expected a name to be a non-empty string');
    expect(() => defineTopic('')).toThrow("Expected a topic's name to be a non-empty string, got ''.");
  });

  it('in an ask timeout says how to raise it, and which handler was running', async () => {
    const slow = await stage.system.spawn(Worker, undefined, { node: stage.there });
    const said =
      /'nap' to .* timed out: .*a handler is running, 'nap'\. Raise the timeout with ask\.nap\(payload, \{ timeout/;
    // Retry, because a busy node may not describe its actor in time.
    await stage.until(() => slow.ask.nap(60_000, { timeout: 20 }).catch(({ message }) => said.test(message)));
  });

  it('in the options of an ask, a stream, a timer, a subscription, a router or a task names the option', async () => {
    const { system } = stage;
    const worker = await system.spawn(Worker, undefined, { node: stage.there });
    const router = system.router([worker], 'broadcast');
    const refused = (name: string, known: string) => ({
      code: 'TROUPE_OPTION_INVALID',
      message: expect.stringContaining(`to be among ${known}, got '${name}'`),
    });
    for (const to of [worker, router]) {
      const ask = to.ask.sum(undefined, { timeoutt: 5 } as never);
      await expect(ask).rejects.toMatchObject(refused('timeoutt', 'timeout, signal'));
    }
    for (const options of [5, null, 'fast'])
      await expect(worker.ask.sum(undefined, options as never)).rejects.toMatchObject({
        code: 'TROUPE_OPTION_INVALID',
        message: expect.stringContaining('the options argument of an ask'),
      });
    expect(await worker.ask.sum(undefined, {})).toBe(0);
    expect(() => worker.stream.silent(undefined, { credits: 1 } as never)).toThrow(
      expect.objectContaining(refused('credits', 'credit, idle, signal')),
    );
    await expect(worker.ask.setTimer({ nmae: 'x' })).rejects.toMatchObject(refused('nmae', 'name'));
    expect(() => system.onEvent(() => {}, { singal: 1 } as never)).toThrow(
      expect.objectContaining(refused('singal', 'signal')),
    );
    expect(() => system.router([worker], { by: 'consistent-hash', key: () => 1, keys: 2 } as never)).toThrow(
      expect.objectContaining(refused('keys', 'by, key')),
    );
    await expect(system.compute(Nothing, undefined, { timeout: 5 } as never)).rejects.toMatchObject(
      refused('timeout', 'signal, hangTimeout'),
    );
  });

  it('in the signal of a task names the option', async () => {
    await expect(stage.system.compute(Nothing, undefined, { signal: new AbortController() as never })).rejects.toThrow(
      'Expected signal to be an AbortSignal, got an object.',
    );
  });

  it('in a backoff names the option', async () => {
    const spawning = stage.system.spawn(Worker, undefined, { backoff: { minimum: 5 } as never });
    await expect(spawning).rejects.toThrow(
      "the options of backoff to be among min, max, factor, jitter, got 'minimum'",
    );
  });
});

it('a spawn that is not awaited before the system stops says so', async () => {
  const system = await createSystem({ nodes: 1, logLevel: 'fatal', handleSigterm: false });
  const spawning = system.spawn(Worker, undefined, { node: 'n1' }).catch((error: Error) => error.message);
  await system[Symbol.asyncDispose]();
  expect(await spawning).toBe('The system stopped before the actor had started. Await the promise that spawn returns.');
});

it('inspecting a system, a ref or a context prints one short line', async () => {
  const Shown = defineActor(import.meta, 'Shown', { init, on: { context: (_state, _none, ctx) => inspect(ctx) } });
  await using system = await createSystem({ logLevel: 'fatal', handleSigterm: false });
  const shown = await system.spawn(Shown, undefined, { name: 'shown' });
  expect(inspect({ system, shown })).toBe('{ system: System<main>, shown: Ref<main/shown> }');
  expect(await shown.ask.context()).toBe('Context<main/shown>');
});

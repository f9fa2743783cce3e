/** Async handlers that settle immediately run in batches on a real host. The clock only moves when a test moves it. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate, setTimeout } from 'node:timers/promises';
import { defineActor, type Ref, type SystemEvent } from '@troupe/actors';
import { CHECKS_CLOCK } from '@troupe/actors/internal';
import { expect, test, vi } from 'vitest';
import { jsonLogger } from '../host/log.ts';
import { inlineSystem } from './inline-system.ts';

let act: (n: number, self: Ref<{ run(n: number): void }>) => unknown;

const Runner = defineActor(import.meta, 'Runner', {
  init: () => ({}),
  on: {
    async run(_state, n: number, ctx) {
      const waiting = act(n, ctx.self as never);
      if (waiting instanceof Promise) await waiting;
    },
    ping: () => {},
  },
});

const handled: number[] = [];

/** Makes requests to the runtime in the middle of a batch. */
const Picky = defineActor(import.meta, 'Picky', {
  init: () => ({ hasStashed: false }),
  on: {
    async run(state, n: number, ctx) {
      await null;
      if (n === 300 && !state.hasStashed) {
        state.hasStashed = true;
        return ctx.stash();
      }
      handled.push(n);
      if (n === 400) ctx.unstashAll();
      if (n === 600) void ctx.stop();
    },
  },
});

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, index) => from + index);

async function setUp() {
  const system = inlineSystem(
    { slowMessage: 100, slowHandler: 1_000 },
    jsonLogger('fatal', () => {}),
  );
  const runner = await system.spawn(Runner);
  const time = { now: system.kernel.host.clock.now() };
  const reads = vi.spyOn(system.kernel.host.clock, 'now').mockImplementation(() => time.now);
  const slow: SystemEvent[] = [];
  system.onEvent((event) => event.type === 'slow' && slow.push(event));
  const flood = async (): Promise<void> => {
    for (let n = 0; n < 1_000; n++) runner.tell.run(n);
    await runner.ask.ping();
  };
  const dispose = (): Promise<void> => {
    // A disposal pauses between its checks for work, so it needs a clock that moves.
    reads.mockImplementation(() => time.now++);
    return system[Symbol.asyncDispose]();
  };
  return { system, runner, time, reads, slow, flood, [Symbol.asyncDispose]: dispose };
}

test('handles messages in order, in an empty async context, with one clock read per batch', async () => {
  await using stage = await setUp();
  const request = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  act = (n) => seen.push(request.getStore() ?? n);
  await request.run('caller', stage.flood);
  expect(seen).toEqual(Array.from({ length: 1_000 }, (_, n) => n));
  expect(stage.reads.mock.calls.length).toBeLessThan(100);
});

test('lets timers run while an actor keeps sending to itself', async () => {
  await using stage = await setUp();
  let isOver = false;
  let handled = 0;
  act = (n, self) => {
    handled++;
    if (!isOver) self.tell.run(n);
  };
  stage.runner.tell.run(0);
  await setTimeout(1);
  isOver = true;
  expect(handled).toBeGreaterThan(1_000);
});

test('reports a handler that blocks as busy, and one that waits as elapsed', async () => {
  await using stage = await setUp();
  act = (n) => {
    if (n === 300) stage.time.now += 200;
    return n === 700 && setImmediate().then(() => (stage.time.now += 2_000));
  };
  await stage.flood();
  expect(stage.slow).toMatchObject([
    { measured: 'busy', handler: 'run', milliseconds: expect.closeTo(200) },
    { measured: 'elapsed', handler: 'run', milliseconds: expect.closeTo(2_000) },
  ]);
});

test('does not charge the application code that the last message resumes', async () => {
  await using stage = await setUp();
  const { promise, resolve } = Promise.withResolvers<void>();
  act = (n) => n === 499 && resolve();
  for (let n = 0; n < 500; n++) stage.runner.tell.run(n);
  await promise;
  stage.time.now += 200;
  await setImmediate();
  expect(stage.slow).toEqual([]);
});

test('restarts an actor whose handler fails within a batch, and continues with its next message', async () => {
  await using stage = await setUp();
  const seen: number[] = [];
  act = (n) => {
    if (n === 500) throw new Error('crashed');
    seen.push(n);
  };
  stage.reads.mockRestore();
  await stage.flood();
  expect(seen).toEqual(Array.from({ length: 1_000 }, (_, n) => n).filter((n) => n !== 500));
  expect(stage.system.counters().get('main')).toMatchObject({ failed: 1 });
});

test('stashes a message and stops the actor within a batch', async () => {
  await using stage = await setUp();
  const picky = await stage.system.spawn(Picky);
  const stopped = new Promise((resolve) => stage.system.onEvent((event) => event.type === 'stopped' && resolve(event)));
  for (let n = 0; n < 1_000; n++) picky.tell.run(n);
  await stopped;
  expect(handled).toEqual([...range(0, 300), ...range(301, 401), 300, ...range(401, 601)]);
});

test('runs an actor that a batch sends to before the batch continues', async () => {
  await using stage = await setUp();
  const other = await stage.system.spawn(Runner);
  const seen: number[] = [];
  act = (n) => {
    seen.push(n);
    if (n === 500) other.tell.run(-1);
  };
  await stage.flood();
  expect(seen).toEqual([...range(0, 501), -1, ...range(501, 1_000)]);
});

test('ends a batch that has become slow when the watchdog asks', async () => {
  await using stage = await setUp();
  act = (n) => {
    if (n < 500 || n >= 510) return;
    stage.time.now += 1_000;
    if (n === 502) stage.system.kernel.stats[CHECKS_CLOCK] = 1;
  };
  await stage.flood();
  expect(stage.slow).toMatchObject(
    [3, 1, 1, 1, 1, 1, 1, 1].map((count) => ({ milliseconds: expect.closeTo(count * 1_000) })),
  );
});

test('reports every message of a batch to the inspector', async () => {
  await using stage = await setUp();
  let reported = 0;
  stage.system.kernel.dispatcher.onBatch = (_cell, messages) => {
    reported += messages;
  };
  act = () => {};
  await stage.flood();
  expect(reported).toBe(1_001);
});

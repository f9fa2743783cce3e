/** A thread is terminated only for a call that does not end. */
import { BroadcastChannel } from 'node:worker_threads';
import { IS_UNRESPONSIVE } from '@troupe/actors/internal';
import { start } from 'troupe/cache';
import { expect, it, onTestFinished } from 'vitest';
import { count } from './fixtures/held-import.ts';
import { Looper } from './fixtures/long-loops.ts';
import { running, settled } from './running.ts';

const OPTIONS = { nodes: [{ name: 'n1', hangTimeout: 800 }], askTimeout: 60_000 } as const;

it.concurrent.each(['whereis', 'spawn', 'room', 'item'] as const)('spares a loop that awaits %s', async (awaited) => {
  await using run = await running(OPTIONS);
  expect(await settled((await run.system.spawn(Looper)).ask.loop(awaited))).toBe('done');
});

it.concurrent('spares a node that runs many slow inits', async () => {
  await using run = await running(OPTIONS);
  expect(await settled((await run.system.spawn(Looper)).ask.spawnSlow())).toBe(true);
});

it('lets a node answer the watchdog while it awaits a hit in the near cache', async () => {
  await using run = await running({ nodes: 'inline', askTimeout: 60_000 });
  const { system } = run;
  await using cache = await start(system, { nodes: ['main'], near: { ttl: Infinity } });
  await cache.set('key', 1);
  await cache.get('key');
  await cache.get('key');
  system.kernel.stats[IS_UNRESPONSIVE] = 1;
  for (const call of [() => cache.get('key'), () => cache.getOrLoad('key', () => 2)]) {
    let hasTurned = false;
    setImmediate(() => (hasTurned = true));
    await call();
    expect(hasTurned, `${call}`).toBe(true);
  }
});

it('keeps the thread of a task that is cancelled during its import, and does not run the task', async () => {
  await using run = await running({ nodes: 'inline', compute: { threads: 1 } });
  const channel = new BroadcastChannel('held import');
  onTestFinished(() => channel.close());
  const controller = new AbortController();
  const importers: unknown[] = [];
  channel.onmessage = (event) => {
    importers.push(event.data);
    controller.abort();
    channel.postMessage('continue');
  };
  const { signal } = controller;
  expect(await settled(run.system.compute(count, undefined, { signal }))).toBe('TROUPE_COMPUTE_CANCELLED');
  expect(await run.system.compute(count)).toEqual({ threadId: importers[0], runs: 1 });
});

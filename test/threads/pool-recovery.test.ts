/** The compute pool does not replace its threads for ever if each new thread gets a task that is about to time out. */
import { type System, share } from 'troupe';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { predict } from './fixtures/slow-import.ts';
import { running, settled } from './running.ts';

function submit(system: System, milliseconds: number) {
  const started = new SharedArrayBuffer(4);
  const controller = new AbortController();
  const { signal } = controller;
  const outcome = settled(system.compute(predict, { milliseconds, started: share(started) }, { signal }));
  async function cancelOnceStarted(): Promise<void> {
    await until(() => Atomics.load(new Int32Array(started), 0) === 1);
    controller.abort();
    await outcome;
  }
  return { outcome, cancelOnceStarted };
}

const OPTIONS = { nodes: 'inline', compute: { threads: 1 } } as const;

it.concurrent('lets a cancelled task finish that waited for a new thread, while others are queued', async () => {
  await using run = await running(OPTIONS);
  const [stuck, late, next] = [submit(run.system, Infinity), submit(run.system, 600), submit(run.system, 0)];
  await stuck.cancelOnceStarted();
  await late.cancelOnceStarted();
  expect(await next.outcome).toBe(1);
});

it.concurrent('lets a cancelled task finish that waited for a new thread, if one caller retries', async () => {
  await using run = await running(OPTIONS);
  await submit(run.system, Infinity).cancelOnceStarted();
  await submit(run.system, 600).cancelOnceStarted();
  expect(await submit(run.system, 0).outcome).toBe(1);
});

it.concurrent('terminates every cancelled task that does not end', async () => {
  await using run = await running(OPTIONS);
  await submit(run.system, Infinity).cancelOnceStarted();
  await submit(run.system, Infinity).cancelOnceStarted();
  expect(await submit(run.system, 0).outcome).toBe(0);
});

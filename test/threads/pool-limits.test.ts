/** The compute pool's limits on heap and running time, and its minimum number of threads. */
import { BroadcastChannel } from 'node:worker_threads';
import { createSystem, share } from 'troupe';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { IMPORTS, type Job, job, small } from './fixtures/limited-tasks.ts';
import { predict } from './fixtures/slow-import.ts';
import { running, settled } from './running.ts';

const exceeding = (option: string) => ({
  code: 'TROUPE_COMPUTE_LOST',
  message: expect.stringContaining(`compute.${option}`),
  data: { option },
});

it.each([
  ['resourceLimits', { maxOldGenerationSizeMb: 32 }, 'grow'],
  ['hangTimeout', 1_000, 'loop'],
  ['hangTimeout', 1_000, 'wait'],
] as const)('fails only the task that exceeds %s (%j, %s), also in a batch', async (option, limit, kind) => {
  await using run = await running({ nodes: 'inline', compute: { threads: 1, [option]: limit } });
  const kinds = Array<Job['kind']>(400).fill('quick').with(200, kind);
  const outcomes = await Promise.all(kinds.map((each) => run.system.compute(small, each).catch((error) => error)));
  expect(outcomes.flatMap((outcome, index) => (typeof outcome === 'number' ? [] : [index]))).toEqual([200]);
  expect(outcomes[200]).toMatchObject(exceeding(option));
});

it('counts neither the import of a module nor the wait in the queue as running time', async () => {
  await using run = await running({ nodes: 'inline', compute: { threads: 1, hangTimeout: 1_000 } });
  const submit = () => run.system.compute(predict, { milliseconds: 300, started: share(new SharedArrayBuffer(4)) });
  expect(await Promise.all([submit(), submit(), submit(), submit(), submit()])).toEqual([0, 1, 2, 3, 4]);
});

it('delivers a result that was waiting while the main thread was blocked beyond the limit', async () => {
  await using run = await running({ nodes: 'inline', compute: { threads: 1, hangTimeout: 500 } });
  const starts = new SharedArrayBuffer(4);
  const outcome = run.system.compute(job, { kind: 'loop', milliseconds: 100, starts: share(starts) });
  await until(() => Atomics.load(new Int32Array(starts), 0) === 1);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 800);
  expect(await outcome).toBeTypeOf('number');
});

it('cancels tasks that have a limit, and runs the others once', async () => {
  await using run = await running({ nodes: 'inline', compute: { threads: 1, threadsMin: 1, hangTimeout: 60_000 } });
  const starts = new Int32Array(new SharedArrayBuffer(12));
  const controller = new AbortController();
  const submit = (kind: Job['kind'], index: number, options = {}) =>
    settled(run.system.compute(job, { kind, index, starts: share(starts.buffer) }, options));
  const { signal } = controller;
  const outcomes = [submit('loop', 0, { signal }), submit('quick', 1, { signal }), submit('quick', 2)];
  await until(() => Atomics.load(starts, 0) === 1);
  controller.abort();
  const cancelled = 'TROUPE_COMPUTE_CANCELLED';
  expect(await Promise.all(outcomes)).toEqual([cancelled, cancelled, expect.any(Number)]);
  expect([...starts]).toEqual([1, 0, 1]);
});

it('imports the module of a task on each of the minimum threads, and on their replacements', async () => {
  const imported: unknown[] = [];
  const channel = new BroadcastChannel(IMPORTS);
  using _ = { [Symbol.dispose]: () => channel.close() };
  channel.onmessage = ({ data }) => imported.push(data);
  await using run = await running({ nodes: 'inline', compute: { threads: 3, threadsMin: 3, hangTimeout: 500 } });
  await run.system.compute(small, 'quick');
  await until(() => imported.length === 3);
  await expect(run.system.compute(small, 'loop')).rejects.toMatchObject(exceeding('hangTimeout'));
  await until(() => imported.length === 4);
  const ids = await Promise.all([0, 1, 2].map(() => run.system.compute(job, { kind: 'wait', milliseconds: 10 })));
  expect(imported).toEqual(expect.arrayContaining(ids));
  expect(imported).toHaveLength(4);
});

it.each([
  [{ threadsMin: 0 }, 'compute.threadsMin'],
  [{ threads: 2, threadsMin: 3 }, 'at most compute.threads (2)'],
  [{ hangTimeout: 0 }, 'compute.hangTimeout'],
  [{ hangTimeout: '5' }, 'compute.hangTimeout'],
  [{ resourceLimits: { maxOldGenerationSizeMb: 1 } }, 'compute.resourceLimits'],
])('rejects the options %j', async (compute, text) => {
  await expect(createSystem({ nodes: 'inline', compute: compute as never })).rejects.toMatchObject({
    code: 'TROUPE_OPTION_INVALID',
    message: expect.stringContaining(text),
  });
});

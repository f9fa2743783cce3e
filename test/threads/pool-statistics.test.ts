/** The pool's counters and metrics, and the time limit of one call. */
import { instrument } from 'troupe/telemetry';
import { expect, it } from 'vitest';
import { scrape } from '../telemetry/fixtures/scrape.ts';
import { until } from '../until.ts';
import { job, Limiter, small } from './fixtures/limited-tasks.ts';
import { running, settled } from './running.ts';

it('counts the tasks that wait and run, and their times', async () => {
  await using run = await running({ nodes: 'inline', compute: { threads: 1 } });
  const { system } = run;
  await using telemetry = await instrument(system);
  const counters = () => system.counters().get('main')!;
  expect(counters()).toMatchObject({ tasksWaiting: 0, tasksEnded: 0, poolThreads: 0, poolUtilization: 0 });
  const begunAt = performance.now();
  const starts = new Int32Array(new SharedArrayBuffer(4));
  const controller = new AbortController();
  const endless = settled(system.compute(job, { kind: 'loop', starts: starts.buffer }, { signal: controller.signal }));
  const others = [1, 2, 3].map(() => system.compute(job, { kind: 'loop', milliseconds: 50 }));
  await until(() => Atomics.load(starts, 0) === 1);
  expect(counters()).toMatchObject({ tasksWaiting: 3, tasksRunning: 1, tasksEnded: 0, poolThreads: 1 });
  expect(counters().poolUtilization).toBeGreaterThan(0);
  expect(await scrape(telemetry)).toMatchObject({
    'troupe_tasks_waiting{node="main"}': 3,
    'troupe_tasks_running{node="main"}': 1,
    'troupe_pool_threads{node="main"}': 1,
  });

  controller.abort();
  await Promise.all([endless, ...others, system.compute(small, 'quick')]);
  const after = counters();
  const elapsed = 1_000 * (performance.now() - begunAt);
  expect(after).toMatchObject({ tasksWaiting: 0, tasksRunning: 0, tasksEnded: 5 });
  expect(after.taskRunMicroseconds).toSatisfy((time: number) => time > 3 * 49_000 && time < elapsed);
  expect(after.taskWaitMicroseconds).toSatisfy((time: number) => time > (1 + 2 + 3) * 49_000 && time < 5 * elapsed);
  expect(after.poolUtilization).toSatisfy(
    (used: number) => used >= (0.99 * after.taskRunMicroseconds) / elapsed && used < 1,
  );
  expect(await scrape(telemetry)).toMatchObject({
    'troupe_task_run_duration_seconds_count{node="main",task="job"}': 4,
    'troupe_task_wait_duration_seconds_count{node="main",task="small"}': 1,
    'troupe_task_wait_duration_seconds_bucket{node="main",task="small",le="0.1"}': 0,
  });
});

it('applies the hangTimeout of a call to that call alone, also from a worker node', async () => {
  await using run = await running({ nodes: 1, askTimeout: 60_000, compute: { threads: 1, hangTimeout: 100 } });
  const { system } = run;
  const limiter = await system.spawn(Limiter, undefined, { node: 'n1' });
  const slow = { kind: 'wait', milliseconds: 400 } as const;
  const exceeded = (text: string) => ({ code: 'TROUPE_COMPUTE_LOST', message: expect.stringContaining(text) });
  const outcomes = [
    system.compute(job, slow, { hangTimeout: false }),
    system.compute(job, slow, { hangTimeout: 60_000 }),
    limiter.ask.run([slow, false]),
    system.compute(job, { kind: 'loop' }),
    limiter.ask.run([{ kind: 'loop' }, 150]),
  ];
  expect(await Promise.all(outcomes.map((outcome) => outcome.catch((error) => error)))).toMatchObject([
    ...Array(3).fill(expect.any(Number)),
    exceeded('100 ms, so its thread was terminated. Raise compute.hangTimeout'),
    exceeded("150 ms, so its thread was terminated. Raise the call's hangTimeout"),
  ]);
  expect([...system.counters().values()].map(({ tasksEnded }) => tasksEnded)).toEqual([5, 0]);
  for (const hangTimeout of [0, -1, Number.NaN, '5', true, null] as never[]) {
    expect(await settled(system.compute(job, slow, { hangTimeout }))).toBe('TROUPE_OPTION_INVALID');
    expect(await settled(limiter.ask.run([slow, hangTimeout]))).toBe('TROUPE_OPTION_INVALID');
  }
});

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, test } from 'vitest';
import type { Effort } from './measure.ts';
import type { Job } from './plan.ts';
import { runJob } from './runner.ts';
import { Turns } from './turns.ts';

const EFFORT: Effort = {
  settleMilliseconds: 1,
  warmupMilliseconds: 1,
  slowWarmupMilliseconds: 1,
  sampleMilliseconds: 1,
  samples: 1,
  draws: 1,
  timeoutMilliseconds: 20_000,
};
const CHILD = new URL('./fixtures/child.ts', import.meta.url);

function job(subject: string, environment: Readonly<Record<string, string>> = {}): Job {
  return {
    suite: 'local',
    workload: { name: 'counting', about: '', results: [], count: 1 },
    subject: { name: subject, kind: 'peer', note: '', suites: {}, environment },
  };
}

describe('a job', () => {
  test('runs in a separate process, with gc() and its subject’s environment', async () => {
    const { outcomes, complaints } = await runJob(job('answers', { ANSWER: '42' }), EFFORT, new Turns(), CHILD);
    expect(outcomes).toEqual([{ sent: 42, handled: 42, milliseconds: 1 }]);
    expect(complaints).toEqual({ lines: 0, last: '' });
  });

  test('reports output on stderr', async () => {
    const { complaints } = await runJob(job('complains'), EFFORT, new Turns(), CHILD);
    expect(complaints).toEqual({ lines: 2, last: 'what a slow machine' });
  });

  test('rejects with the last line of output if its process crashes', async () => {
    await expect(runJob(job('crashes'), EFFORT, new Turns(), CHILD)).rejects.toThrow(
      'without a report (code 3): out of luck',
    );
  });

  test('rejects with the reason that its process reports', async () => {
    await expect(runJob(job('fails'), EFFORT, new Turns(), CHILD)).rejects.toThrow(
      'Expected 2 operations to be handled, got 1',
    );
  });

  test('kills its process and rejects after a timeout', async () => {
    const hasty = { ...EFFORT, timeoutMilliseconds: 500 };
    await expect(runJob(job('hangs'), hasty, new Turns(), CHILD)).rejects.toThrow(
      'The job did not finish within 500 ms',
    );
  });

  test('exits when its parent does', async () => {
    const patient = JSON.stringify({ ...EFFORT, warmupMilliseconds: 60_000 });
    const orphan = fork(new URL('./child.ts', import.meta.url), ['local', 'ask', 'limit:array-queue', patient]);
    try {
      orphan.disconnect();
      expect(await once(orphan, 'exit', { signal: AbortSignal.timeout(20_000) })).toEqual([1, null]);
    } finally {
      orphan.kill('SIGKILL');
    }
  }, 30_000);
});

describe('jobs that share turns', () => {
  test('stop if their signal aborts, and a job that has not started never starts', async () => {
    const [turns, stopping] = [new Turns(), new AbortController()];
    const running = ['hangs', 'answers'].map((name) => runJob(job(name), EFFORT, turns, CHILD, stopping.signal));
    await new Promise(setImmediate);
    stopping.abort();
    expect(await Promise.allSettled(running)).toMatchObject([
      { reason: { message: expect.stringContaining('exited without a report (SIGTERM)') } },
      { reason: { message: 'The job was stopped before it started' } },
    ]);
  });

  test('take their samples one after the other, each in its turn', async () => {
    const turns = new Turns();
    const results = await Promise.all([0, 1, 2].map(() => runJob(job('alternates'), EFFORT, turns, CHILD)));
    const times = [0, 1, 2].flatMap((sample) =>
      results.flatMap(({ outcomes }) => Object.values(outcomes[sample]!.figures!)),
    );
    expect(times).toHaveLength(18);
    expect(times).toEqual(times.toSorted((one, other) => one - other));
  });

  test('continue if one cannot be started', async () => {
    const turns = new Turns();
    const sound = job('answers');
    const preload = () => {
      throw new Error('not built');
    };
    const jobs = [{ ...sound, subject: { ...sound.subject, preload } }, sound];
    expect(await Promise.allSettled(jobs.map((each) => runJob(each, EFFORT, turns, CHILD)))).toMatchObject([
      { reason: { message: 'not built' } },
      { status: 'fulfilled' },
    ]);
  });

  test('continue if one exits while waiting or during its turn', async () => {
    const turns = new Turns();
    const running = ['leaves', 'crashes', 'alternates'].map((name) => runJob(job(name), EFFORT, turns, CHILD));
    expect(await Promise.allSettled(running)).toMatchObject([
      { reason: { message: expect.stringContaining('code 4') } },
      { reason: { message: expect.stringContaining('code 3') } },
      { value: { outcomes: { length: 3 } } },
    ]);
  });
});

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
  test('runs in a process of its own, with gc() and the environment that its subject asks for', async () => {
    const { outcomes, complaints } = await runJob(job('answers', { ANSWER: '42' }), EFFORT, new Turns(), CHILD);
    expect(outcomes).toEqual([{ sent: 42, handled: 42, milliseconds: 1 }]);
    expect(complaints).toEqual({ lines: 0, last: '' });
  });

  test('that writes to stderr is told on', async () => {
    const { complaints } = await runJob(job('complains'), EFFORT, new Turns(), CHILD);
    expect(complaints).toEqual({ lines: 2, last: 'what a slow machine' });
  });

  test('whose process crashes is refused with the last line that it wrote', async () => {
    await expect(runJob(job('crashes'), EFFORT, new Turns(), CHILD)).rejects.toThrow(
      'got an end with code 3: out of luck',
    );
  });

  test('whose process reports a failure is refused with its reason', async () => {
    await expect(runJob(job('fails'), EFFORT, new Turns(), CHILD)).rejects.toThrow(
      'Expected 2 operations to be handled, got 1',
    );
  });

  test('whose process never ends is ended, and refused', async () => {
    const hasty = { ...EFFORT, timeoutMilliseconds: 500 };
    await expect(runJob(job('hangs'), hasty, new Turns(), CHILD)).rejects.toThrow(
      'Expected an end within 500 ms, got none',
    );
  });

  test('ends with whoever started it', async () => {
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
  test('take their samples one after the other, each in its turn', async () => {
    const turns = new Turns();
    const results = await Promise.all([0, 1, 2].map(() => runJob(job('alternates'), EFFORT, turns, CHILD)));
    const times = [0, 1, 2].flatMap((sample) =>
      results.flatMap(({ outcomes }) => Object.values(outcomes[sample]!.figures!)),
    );
    expect(times).toHaveLength(18);
    expect(times).toEqual(times.toSorted((one, other) => one - other));
  });

  test('go on without one that can not be started', async () => {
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

  test('go on without one that ends while it waits, and one that ends in its turn', async () => {
    const turns = new Turns();
    const running = ['leaves', 'crashes', 'alternates'].map((name) => runJob(job(name), EFFORT, turns, CHILD));
    expect(await Promise.allSettled(running)).toMatchObject([
      { reason: { message: expect.stringContaining('code 4') } },
      { reason: { message: expect.stringContaining('code 3') } },
      { value: { outcomes: { length: 3 } } },
    ]);
  });
});

import { expect, it } from 'vitest';
import { CancelGrace } from './cancel-grace.ts';

const STEP = 10;
const RUNAWAY = Number.POSITIVE_INFINITY;

interface Workload {
  readonly threads: number;
  readonly load: number;
  readonly timeout: number;
  readonly interval: number;
  /** The running times, which repeat. The first task of each thread runs away in addition. */
  readonly times: readonly number[];
}

interface Run {
  readonly submittedAt: number;
  readonly time: number;
  readonly postedAt: number;
  readonly loading: number;
  terminatesAt?: number;
}

/** Runs a pool in virtual time, and returns the share of the finite tasks that time out after the first minute. */
function failedShare({ threads, load, timeout, interval, times }: Workload): number {
  const grace = new CancelGrace();
  const queue = Array.from({ length: threads }, () => ({ submittedAt: 0, time: RUNAWAY }));
  const pool = queue.map((): { isWarm: boolean; run?: Run | undefined } => ({ isWarm: false }));
  const outcomes: boolean[] = [];
  let now = 0;
  const record = ({ submittedAt, time }: (typeof queue)[number], hasFailed: boolean) =>
    submittedAt > 60_000 && time !== RUNAWAY && outcomes.push(hasFailed);

  function advance(thread: (typeof pool)[number], run: Run): void {
    const { submittedAt, postedAt, loading, time } = run;
    const running = now - postedAt - loading;
    const isCancelled = run.terminatesAt !== undefined;
    if (running >= time || (isCancelled && running === 0)) {
      if (running >= time) grace.onFinished(running, isCancelled);
      if (!isCancelled) record(run, false);
      thread.isWarm = true;
    } else if (!isCancelled && now >= submittedAt + timeout) {
      record(run, true);
      const spent = { queued: postedAt - submittedAt, loading, running };
      run.terminatesAt = running < 0 ? RUNAWAY : now + grace.of(spent, queue.length > 0, now);
      return;
    } else if (now >= (run.terminatesAt ?? RUNAWAY)) {
      grace.onTerminated(now);
      thread.isWarm = false;
    } else return;
    grace.onLoaded(loading);
    thread.run = undefined;
  }

  for (; now < 300_000; now += STEP) {
    if (now % interval === 0) queue.push({ submittedAt: now, time: times[(now / interval) % times.length] as number });
    while (queue[0] !== undefined && now >= queue[0].submittedAt + timeout) record(queue.shift() as Run, true);
    for (const thread of pool) {
      if (thread.run !== undefined) advance(thread, thread.run);
      const task = thread.run === undefined ? queue.shift() : undefined;
      if (task !== undefined) thread.run = { ...task, postedAt: now, loading: thread.isWarm ? 0 : load };
    }
  }
  return outcomes.filter(Boolean).length / outcomes.length;
}

const oneIn = (count: number, usual: number): number[] => [RUNAWAY, ...Array<number>(count - 1).fill(usual)];

it.each<Workload>([
  { threads: 2, load: 400, timeout: 4_000, interval: 200, times: oneIn(10, 10) },
  { threads: 4, load: 300, timeout: 4_000, interval: 100, times: oneIn(10, 10) },
  { threads: 2, load: 1_000, timeout: 10_000, interval: 500, times: oneIn(10, 100) },
])('serves quick tasks among runaway ones: $threads threads, timeout $timeout', (workload) => {
  expect(failedShare(workload)).toBeLessThan(0.02);
});

it.each<Workload>([
  { threads: 1, load: 1_500, timeout: 2_000, interval: 800, times: [600] },
  { threads: 2, load: 1_500, timeout: 2_000, interval: 400, times: [600] },
  { threads: 2, load: 500, timeout: 1_000, interval: 500, times: [800] },
  { threads: 2, load: 1_500, timeout: 2_000, interval: 300, times: [10, 900] },
  { threads: 4, load: 3_000, timeout: 2_000, interval: 200, times: [10, 10, 1_500] },
])('recovers if tasks fit their timeout: $threads threads, times $times', (workload) => {
  expect(failedShare(workload)).toBe(0);
});

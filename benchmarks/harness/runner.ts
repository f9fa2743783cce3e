import { fork } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Effort } from './measure.ts';
import type { Outcome } from './outcome.ts';
import type { Job } from './plan.ts';
import { watchSteal } from './steal.ts';
import type { Turns } from './turns.ts';

/** What a child process sends to its parent: that it waits for its next turn, which any message gives it; and one of the others at its end. */
export type Report =
  | { readonly type: 'waiting' }
  | { readonly type: 'outcomes'; readonly outcomes: readonly Outcome[] }
  | { readonly type: 'failed'; readonly reason: string };

/** What a job gave: its outcomes, and what it wrote to stderr, since writing takes time that the figures then contain. */
export interface JobResult {
  readonly outcomes: readonly Outcome[];
  readonly complaints: { readonly lines: number; readonly last: string };
  /** Of all processors' time while it ran, from 0 to 1. */
  readonly stolen: number;
}

const OUTPUT_BYTES_KEPT = 4_096;
/** Node's own place for it. Without it each job strips the types of all that it imports: a second, and a busy core beside its warm-up. */
const COMPILED = join(tmpdir(), 'node-compile-cache');

/**
 * Runs one job in a process of its own: a workload that ran before would leave its shapes and its garbage behind,
 * and megamorphic dispatch halves some rates.
 *
 * @throws Error when the child fails, crashes, or takes too long
 */
export async function runJob(job: Job, effort: Effort, turns: Turns, child: URL = CHILD): Promise<JobResult> {
  // It may throw: before a turn is taken that nobody would end.
  const preload = job.subject.preload === undefined ? [] : ['--import', job.subject.preload()];
  let turn = turns.take();
  await turn;
  const { promise, resolve, reject } = Promise.withResolvers<readonly Outcome[]>();
  const stolen = watchSteal();
  const process_ = fork(child, [job.suite, job.workload.name, job.subject.name, JSON.stringify(effort)], {
    execArgv: ['--expose-gc', '--disable-warning=ExperimentalWarning', ...preload],
    env: { NODE_COMPILE_CACHE: COMPILED, ...process.env, ...job.subject.environment },
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  });
  let output = '';
  let lines = 0;
  process_.stderr?.setEncoding('utf8').on('data', (chunk: string) => {
    output = (output + chunk).slice(-OUTPUT_BYTES_KEPT);
    lines += chunk.split('\n').length - 1;
  });
  const giveUp = (): void => {
    process_.kill('SIGKILL');
    reject(
      new Error(`Expected an end within ${effort.timeoutMilliseconds} ms, got none: a message was lost, or it hangs`),
    );
  };
  let timer = setTimeout(giveUp, effort.timeoutMilliseconds);
  const nextTurn = async (endTurn: () => void): Promise<() => void> => {
    clearTimeout(timer);
    endTurn();
    const endNext = await turns.take();
    timer = setTimeout(giveUp, effort.timeoutMilliseconds);
    process_.send('turn');
    return endNext;
  };
  process_.on('error', reject);
  process_.on('message', (report: Report) => {
    if (report.type === 'waiting') turn = turn.then(nextTurn);
    else if (report.type === 'outcomes') resolve(report.outcomes);
    else reject(new Error(report.reason));
  });
  const ended = new Promise<void>((settle) => {
    process_.once('close', (code, signal) => {
      reject(new Error(`Expected a report, got an end with ${signal ?? `code ${code}`}: ${lastLine(output)}`));
      settle();
    });
  });
  try {
    const outcomes = await promise;
    await ended;
    return { outcomes, complaints: { lines, last: lastLine(output) }, stolen: stolen() };
  } finally {
    await ended; // So that nothing of it runs beside the next job.
    const endTurn = await turn;
    clearTimeout(timer);
    endTurn();
  }
}

const CHILD = new URL('./child.ts', import.meta.url);

function lastLine(output: string): string {
  return output.trim().split('\n').at(-1) ?? '';
}

import { fork } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Effort } from './measure.ts';
import type { Outcome } from './outcome.ts';
import type { Job } from './plan.ts';
import { watchSteal } from './steal.ts';
import type { Turns } from './turns.ts';

/**
 * A message from a child process. It sends `waiting` to request a turn, and one of the other types when it finishes. The
 * reply grants the turn, and is whether any job is still warming up.
 */
export type Report =
  | { readonly type: 'waiting'; readonly isWarming: boolean }
  | { readonly type: 'outcomes'; readonly outcomes: readonly Outcome[] }
  | { readonly type: 'failed'; readonly reason: string };

/** A job's outcomes and its stderr output. Writing to stderr takes time and so distorts the figures. */
export interface JobResult {
  readonly outcomes: readonly Outcome[];
  readonly complaints: { readonly lines: number; readonly last: string };
  /** The fraction of all CPU time that was steal time during the job, from 0 to 1. */
  readonly stolen: number;
}

const OUTPUT_BYTES_KEPT = 4_096;
/** How long a child has to stop its own servers and exit, before it is killed. */
const STOP_MILLISECONDS = 3_000;
/**
 * Node's default compile cache directory. Without the cache, every job would strip the types of all its imports, which
 * is slow and competes with the warm-up.
 */
const COMPILED = join(tmpdir(), 'node-compile-cache');

/**
 * Runs one job in a fresh process. An earlier workload would leave garbage and object shapes behind, and megamorphic
 * dispatch would slow this one down.
 *
 * @param signal Stops the child. The promise settles once the child has exited.
 * @throws Error if the child fails, crashes, times out or is stopped.
 */
export async function runJob(
  job: Job,
  effort: Effort,
  turns: Turns,
  child: URL = CHILD,
  signal?: AbortSignal,
): Promise<JobResult> {
  // `preload` may throw, so call it before taking a turn that would then never be released.
  const preload = job.subject.preload === undefined ? [] : ['--import', job.subject.preload()];
  let turn = turns.take();
  const endFirstTurn = await turn;
  if (signal?.aborted) {
    endFirstTurn();
    throw new Error('The job was stopped before it started');
  }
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
    reject(new Error(`The job did not finish within ${effort.timeoutMilliseconds} ms: it lost a message or hangs`));
  };
  let timer = setTimeout(giveUp, effort.timeoutMilliseconds);
  const nextTurn = async (endTurn: () => void): Promise<() => void> => {
    clearTimeout(timer);
    endTurn();
    const endNext = await turns.take();
    timer = setTimeout(giveUp, effort.timeoutMilliseconds);
    if (!signal?.aborted) process_.send(turns.warming.size > 0);
    return endNext;
  };
  let killer: NodeJS.Timeout | undefined;
  const stop = (): void => {
    process_.kill('SIGTERM');
    killer = setTimeout(() => process_.kill('SIGKILL'), STOP_MILLISECONDS);
  };
  signal?.addEventListener('abort', stop);
  process_.on('error', reject);
  process_.on('message', (report: Report) => {
    if (report.type === 'waiting' && report.isWarming) turns.warming.add(job);
    else turns.warming.delete(job);
    if (report.type === 'waiting') turn = turn.then(nextTurn);
    else if (report.type === 'outcomes') resolve(report.outcomes);
    else reject(new Error(report.reason));
  });
  const ended = new Promise<void>((settle) => {
    process_.once('close', (code, killedBy) => {
      reject(new Error(`The job exited without a report (${killedBy ?? `code ${code}`}): ${lastLine(output)}`));
      settle();
    });
  });
  try {
    const outcomes = await promise;
    await ended;
    return { outcomes, complaints: { lines, last: lastLine(output) }, stolen: stolen() };
  } finally {
    await ended; // Do not overlap with the next job.
    turns.warming.delete(job);
    signal?.removeEventListener('abort', stop);
    clearTimeout(killer);
    const endTurn = await turn;
    clearTimeout(timer);
    endTurn();
  }
}

const CHILD = new URL('./child.ts', import.meta.url);

function lastLine(output: string): string {
  return output.trim().split('\n').at(-1) ?? '';
}

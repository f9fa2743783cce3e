/**
 * Measures every benchmark of a module with every combination of settings. Each measurement has a process of its own,
 * so it inherits no compiled code or garbage from another, and can be ended even if it blocks its thread.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Baseline, compared, worseFigures } from './compare.ts';
import type { Failure, Job, JobMessage, Phase } from './job.ts';
import { timedOut } from './load.ts';
import { describe, type Result, SETTING_NAMES } from './result.ts';

/** Loading modules and starting threads may take this long, even with a shorter timeout. */
const START_UP_SECONDS = 30;
/** How long a process may take to exit after its last message. */
const EXIT_SECONDS = 2;

/** The options of `sweep`. Without a `name`, it measures every export. An undefined setting has its default. */
export interface Sweep
  extends Pick<Job, 'module' | 'name' | 'directory' | 'seconds' | 'timeoutSeconds' | 'isExplained'> {
  readonly nodes: readonly (number | undefined)[];
  readonly concurrency: readonly (number | undefined)[];
  readonly payload: readonly number[];
  readonly rate: readonly (number | null)[];
  /** The directory for CPU profiles. If there are several results, each gets a folder in it. */
  readonly profileDirectory: string | undefined;
  /** The results to compare with. */
  readonly baselines: readonly Baseline[] | undefined;
  /** How many more times a benchmark is measured while one of its figures is worse every time. */
  readonly confirmations: number;
  /** Ends the sweep early. The current measurement is still checked and yielded. */
  readonly signal: AbortSignal;
  readonly progress: ((line: string) => void) | undefined;
}

type Done = Extract<JobMessage, { kind: 'done' }>;

/**
 * Yields each result, and ends after a wrong one. The benchmarks take turns, so that a change in the machine's load
 * affects all of them.
 *
 * @throws an error with the `name`, `code` and `stack` of the benchmark's own, if the benchmark fails or hangs
 */
export async function* sweep(options: Sweep): AsyncGenerator<Result> {
  const { module, seconds, timeoutSeconds, isExplained, profileDirectory, signal } = options;
  const directory = options.directory && join(options.directory, 'data');
  let names: readonly (string | undefined)[] = [options.name];
  const common = {
    module,
    directory,
    seconds,
    timeoutSeconds,
    isExplained,
    isProfiled: profileDirectory !== undefined,
  };
  const all = [...combinations(options)];
  for (const settings of all)
    for (let at = 0; at < names.length && !signal.aborted; at++) {
      const done = await measure({ ...common, name: names[at], ...settings }, options);
      if (done === undefined) return;
      if (options.name === undefined) names = done.names;
      yield profileDirectory === undefined
        ? done.result
        : withProfiles(done, profileDirectory, all.length * names.length);
      if (done.result.problem !== undefined) return;
    }
}

/** Writes the profiles of one of `count` results, and adds their paths to it. */
function withProfiles({ result, profiles }: Done, root: string, count: number): Result {
  const fileName = (text: string): string => text.replace(/[^\p{L}\p{N}_]+/gu, '-');
  const settings = SETTING_NAMES.filter((name) => name !== 'storage');
  const directory = count === 1 ? root : join(root, fileName(describe(result, settings)));
  mkdirSync(directory, { recursive: true });
  const paths = Object.entries(profiles).map(([thread, profile]) => {
    const path = join(directory, `${fileName(thread)}.cpuprofile`);
    writeFileSync(path, profile);
    return path;
  });
  return { ...result, profiles: paths };
}

/** Measures and compares one benchmark. A busy machine can slow down a whole process, which only another one reveals. */
async function measure(job: Job, options: Sweep): Promise<Done | undefined> {
  const { baselines, confirmations, signal, progress } = options;
  let previous: Done | undefined;
  for (let left = confirmations; ; left--) {
    if (job.directory !== undefined) mkdirSync(job.directory);
    const done = await runJob(job, options);
    if (job.directory !== undefined) rmSync(job.directory, { recursive: true, force: true, maxRetries: 3 });
    if (done === undefined || baselines === undefined) return done ?? previous;
    const result = compared(done.result, baselines, previous?.result);
    previous = { ...done, result };
    if (left === 0 || signal.aborted || result.problem !== undefined || worseFigures(result).length === 0)
      return previous;
    progress?.(`${result.benchmark}: Worse than before, so measuring again`);
  }
}

function* combinations(lists: Sweep): Generator<Pick<Job, 'nodes' | 'payload' | 'concurrency' | 'rate'>> {
  for (const nodes of lists.nodes)
    for (const payload of lists.payload)
      for (const concurrency of lists.concurrency)
        for (const rate of lists.rate) yield { nodes, payload, concurrency, rate };
}

/** Resolves with undefined if an interruption has ended the process before it had a result. */
async function runJob(job: Job, { signal, progress }: Sweep): Promise<Done | undefined> {
  // The module's output goes to standard error, so that it cannot corrupt a JSON report.
  const child = fork(new URL('./child.ts', import.meta.url), [JSON.stringify(job)], { stdio: ['ignore', 2, 2, 'ipc'] });
  let current: { readonly title: string; readonly phase: Phase } = {
    title: fileURLToPath(job.module),
    phase: 'start-up',
  };
  let outcome: Exclude<JobMessage, { kind: 'progress' }> | undefined;
  let watchdog: NodeJS.Timeout | undefined;
  const kill = (): void => void child.kill('SIGKILL');
  const stop = (): void => (current.phase === 'start-up' ? kill() : void child.send('stop', () => {}));
  const expectMessageWithin = (seconds: number): void => {
    clearTimeout(watchdog);
    watchdog = setTimeout(() => {
      outcome ??= { kind: 'failed', failure: timedOut(seconds) };
      kill();
    }, seconds * 1_000);
  };
  child.on('message', (message: JobMessage) => {
    if (outcome !== undefined) return;
    if (message?.kind === 'progress') {
      current = message;
      if (message.line !== undefined) progress?.(`${message.title}: ${message.line}`);
      expectMessageWithin(job.timeoutSeconds);
    } else if (message?.kind === 'done' || message?.kind === 'failed') {
      outcome = message;
      expectMessageWithin(EXIT_SECONDS);
    }
  });
  expectMessageWithin(Math.max(job.timeoutSeconds, START_UP_SECONDS));
  signal.addEventListener('abort', stop);
  process.prependListener('exit', kill);
  const [code, signalName] = await once(child, 'close').finally(() => {
    clearTimeout(watchdog);
    signal.removeEventListener('abort', stop);
    process.off('exit', kill);
  });
  if (outcome?.kind === 'done' || (outcome === undefined && signal.aborted)) return outcome;
  const failure: Failure = outcome?.failure ?? { message: `Its process exited with ${signalName ?? `code ${code}`}.` };
  const error = new Error(`The benchmark (${current.title}) failed in ${current.phase}: ${failure.message}`);
  throw Object.assign(error, { name: failure.name ?? 'Error', code: failure.code, stack: failure.stack ?? '' });
}

import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { TOOL_ENV } from '../run-tool.ts';
import { cpuSecondsOfChildren } from '../test/cpu-time.ts';
import { ROOT } from '../workspace.ts';
import { type Failure, Tail } from './failure.ts';

/** How long a timed-out step has to exit before it is killed. */
const GRACE_MS = 5_000;

/** Such a step gets about a tenth of a busy CPU core. With less, a simulation could time out while it loads. */
const BACKGROUND_NICENESS = '10';

export interface Tally {
  readonly passed: number;
  readonly failures: readonly Failure[];
  /** The names of skipped tests. They count as neither passed nor failed. */
  readonly skipped?: readonly string[];
}

export interface Step {
  readonly name: string;
  readonly command: readonly [program: string, ...args: string[]];
  readonly timeoutSeconds: number;
  readonly env?: Readonly<Record<string, string>>;
  /** A program that the step needs and that is not installed. The step is then skipped. */
  readonly missing?: string;
  /** The name of an earlier step whose files this one reads. */
  readonly needs?: string;
  /** The only test files that the step reads. Without this list, it may read all of them. */
  readonly tests?: readonly string[];
  /** The test files whose recorded times add up to the step's. Without this list, the step has a time of its own. */
  readonly timedFiles?: readonly string[];
  /** Runs the step at a low priority, so that it uses the CPU time that other steps leave idle. */
  readonly isBackground?: boolean;
  /** In a release, the step runs after all others have finished. */
  readonly runsAlone?: boolean;
  /** Returns the results of a step that runs several tests. */
  readonly count?: () => Tally;
}

/** Receives a step's output as it is produced. */
export type Output = (text: string) => void;

/** Runs one step. It fails on a nonzero exit code, a signal or a timeout. */
export async function runStep(
  step: Step,
  output: Output = (text) => void process.stdout.write(text),
  onCpuTime?: (seconds: number) => void,
): Promise<Tally> {
  const { name, count } = step;
  output(`\n=== ${name}\n`);
  if (step.missing !== undefined) {
    const skipped = `${name} (needs ${step.missing})`;
    output(`--- skipped: ${skipped}\n`);
    return { passed: 0, failures: [], skipped: [skipped] };
  }
  const start = performance.now();
  const tail = new Tail();
  const end = await run(step, (text) => {
    tail.add(text);
    output(text);
  });
  const cpuSeconds = takeCpuSeconds();
  onCpuTime?.(cpuSeconds);
  const cpu = cpuSeconds < 1 ? '' : `, ${Math.round(cpuSeconds)} CPU s`;
  const tally = tallyOf(end, tail.read(), count?.());
  const seconds = ((performance.now() - start) / 1000).toFixed(1);
  const failed = tally.failures.length;
  const counts = count === undefined ? '' : `, ${tally.passed} passed, ${failed} failed`;
  const verdict = failed === 0 ? `passed: ${name}` : `FAILED: ${name}${end === undefined ? '' : `, ${end}`}`;
  output(`--- ${verdict} (${seconds} s${cpu}${counts})\n`);
  return tally;
}

/** A terminal's signals do not reach the process groups of the steps. An exit of this process kills those groups. */
export function exitOnSignals(): void {
  for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => process.exit(128 + constants.signals[signal]));
}

/**
 * Combines a step's exit status with the results it reported. A failed process counts as a failure even if all its
 * tests passed. So does a successful one that neither ran nor skipped a test.
 *
 * @param end Why the step failed, or undefined.
 * @param tail The end of its output.
 */
export function tallyOf(end: string | undefined, tail: string, counted: Tally | undefined): Tally {
  const tally = counted ?? { passed: end === undefined ? 1 : 0, failures: [] };
  if (tally.failures.length > 0) return tally;
  const failure = end ?? (tally.passed === 0 && !tally.skipped?.length ? 'nothing was run' : undefined);
  if (failure === undefined) return tally;
  return { ...tally, failures: [{ what: '', why: `${failure}; its last lines:\n${tail}` }] };
}

/**
 * Returns why the step failed, or undefined. The step gets its own process group, so that all its children can be
 * killed.
 */
function run({ command, timeoutSeconds, env, isBackground }: Step, output: Output): Promise<string | undefined> {
  const [program, ...args] = isBackground ? (['nice', '-n', BACKGROUND_NICENESS, ...command] as const) : command;
  // Programs that have ended outside a step do not count towards it.
  if (running++ === 0) takeCpuSeconds();
  const child = spawn(program, args, {
    cwd: ROOT,
    env: { ...TOOL_ENV, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  if (isBackground && child.pid !== undefined) lowerSessionPriority(child.pid);
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', output);
  const end = (signal: NodeJS.Signals) => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, signal);
    } catch {
      // The process group has already exited.
    }
  };
  const kill = (): void => end('SIGKILL');
  process.once('exit', kill);
  let isLate = false;
  let grace: NodeJS.Timeout | undefined;
  const limit = setTimeout(() => {
    isLate = true;
    end('SIGTERM');
    grace = setTimeout(end, GRACE_MS, 'SIGKILL');
  }, timeoutSeconds * 1000);
  return new Promise((resolve) => {
    child.once('error', (error) => {
      clearTimeout(limit);
      resolve(error.message);
    });
    child.once('exit', () => {
      clearTimeout(limit);
      clearTimeout(grace);
      end('SIGKILL');
      // A process that left the group may still hold the output pipes open.
      grace = setTimeout(() => [child.stdout, child.stderr].forEach((stream) => void stream.destroy()), GRACE_MS);
    });
    child.once('close', (code, signal) => {
      running--;
      process.off('exit', kill);
      clearTimeout(grace);
      const failure = code === 0 ? undefined : `exit ${code ?? signal}`;
      resolve(isLate ? `not done after ${timeoutSeconds} s` : failure);
    });
  });
}

let running = 0;
let countedCpuSeconds = cpuSecondsOfChildren();

/** Returns the CPU time of the child processes that have ended since the last call. */
function takeCpuSeconds(): number {
  const seconds = cpuSecondsOfChildren() - countedCpuSeconds;
  countedCpuSeconds += seconds;
  return seconds;
}

/** Each step is a session. With autogroups, Linux shares CPU time equally between sessions, whatever `nice` requests. */
function lowerSessionPriority(pid: number): void {
  try {
    writeFileSync(`/proc/${pid}/autogroup`, BACKGROUND_NICENESS);
  } catch {
    // The system has no autogroups, or does not permit the change.
  }
}

/** `troupe bench WORKLOAD`: starts a system for one workload, measures it and prints the result. */

import { mkdtempSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem } from '@troupe/threads';
import { createLogUpdate } from 'log-update';
import { type LoopOptions, type Measurement, measureOperations } from './bench-loop.ts';
import { WORKLOADS } from './bench-workloads.ts';
import { UsageError } from './command.ts';
import { endedBy, endingSignal, exitCodeOf } from './ending-signal.ts';

export interface WorkloadOptions {
  readonly workload: keyof typeof WORKLOADS;
  readonly storage: 'disk' | 'memory';
  readonly concurrency: number;
  readonly seconds: number;
  readonly json: boolean;
}

/** Runs a workload, and returns the exit code. */
export async function benchWorkload(options: WorkloadOptions): Promise<number> {
  const { workload, storage, concurrency, seconds, json } = options;
  const signal = endingSignal();
  const live = !json && process.stderr.isTTY ? createLogUpdate(process.stderr) : undefined;
  const progress = json ? undefined : (live ?? ((line: string) => void process.stderr.write(`${line}\n`)));
  progress?.('Starting');
  const result = await run(options, { seconds, concurrency, signal, progress }).finally(() => live?.clear());
  const ended = endedBy(signal);
  const ok = result.problem === undefined;
  const machine = { node: process.versions.node, cpuCores: availableParallelism() };
  const report = { version: 1, ok, workload, ...machine, storage, concurrency, ...result, endedBy: ended };
  const lines = [
    `${workload}: one operation is ${WORKLOADS[workload].operation}`,
    `Node.js ${machine.node}, ${machine.cpuCores} CPU cores, storage: ${storage}, ${concurrency} in flight`,
    '',
    row('throughput (operations/s)', result.operationsPerSecond),
    row('latency, p50 (µs)', result.latencyP50Microseconds),
    row('latency, p99 (µs)', result.latencyP99Microseconds),
    ...(ended === undefined ? [] : ['', `Interrupted after ${result.operations} measured operations.`]),
    ...(ok ? [] : ['', `Failed: ${result.problem}`]),
  ];
  process.stdout.write(`${json ? JSON.stringify(report) : lines.join('\n')}\n`);
  if (!ok) return 1;
  return ended === undefined ? 0 : exitCodeOf(ended);
}

async function run({ workload, storage }: WorkloadOptions, loop: LoopOptions): Promise<Measurement> {
  const { threads, start } = WORKLOADS[workload];
  await using cleanup = new AsyncDisposableStack();
  const directory = storage === 'disk' ? temporaryDirectory(cleanup) : undefined;
  const system = cleanup.use(await createSystem({ nodes: threads, logLevel: 'error', handleSigterm: false }));
  const operations = await start({
    system,
    nodes: Array.from({ length: threads }, (_, index) => `n${index + 1}`),
    storage: directory === undefined ? 'memory' : { directory, create: true },
    cleanup,
  });
  return await measureOperations(operations, loop);
}

function temporaryDirectory(cleanup: AsyncDisposableStack): string {
  let directory: string;
  try {
    directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  } catch (error) {
    const why = (error as Error).message;
    throw new UsageError('bench', `Cannot create a temporary directory: ${why}. Set TMPDIR, or use --storage memory.`);
  }
  const remove = (): void => rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  // A second signal or a closed pipe exits the process without unwinding.
  process.once('exit', remove);
  cleanup.defer(() => {
    process.off('exit', remove);
    remove();
  });
  return directory;
}

const row = (label: string, value: number | null): string =>
  label.padEnd(26) + (value?.toLocaleString('en', { maximumSignificantDigits: 3 }) ?? '-').padStart(14);

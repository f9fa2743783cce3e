/** Round trips on a machine whose CPU cores are all taken by other processes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import type { Bench } from '../harness/outcome.ts';
import { type Echo, latencyBench } from './round-trips.ts';

const PROCESSES_PER_CORE = 2;
/** The loop throws once the benchmark's process is gone, so that it cannot outlive a benchmark that is killed. */
const BUSY_LOOP = `
  fs.writeSync(1, 'running');
  for (;;) {
    for (const until = Date.now() + 100; Date.now() < until; );
    process.kill(${process.pid}, 0);
  }`;

export async function busyBench(echo: Echo): Promise<Bench> {
  const bench = latencyBench(echo, 'ask-1-busy');
  const neighbours = Array.from({ length: PROCESSES_PER_CORE * availableParallelism() }, () =>
    spawn(process.execPath, ['--eval', BUSY_LOOP], { stdio: ['ignore', 'pipe', 'ignore'] }),
  );
  await Promise.all(neighbours.map(({ stdout }) => once(stdout, 'data')));
  return {
    async run(count) {
      const outcome = await bench.run(count);
      if (neighbours.some(({ exitCode }) => exitCode !== null)) throw new Error('A busy process has exited.');
      return outcome;
    },
    async close() {
      for (const neighbour of neighbours) neighbour.kill();
      await bench.close?.();
    },
  };
}

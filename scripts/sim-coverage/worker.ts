/** Runs the seeds that the main thread sends, and replies to `null` with V8's block coverage of this thread. */
import { Session } from 'node:inspector/promises';
import { type MessagePort, parentPort } from 'node:worker_threads';

export interface Job {
  readonly simulation: string;
  readonly seed: number;
}

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
// Troupe is imported only now, so that V8 counts the code that runs on loading.
const { RandomChooser } = await import('../../packages/testing/sim/src/index.ts');
const { load } = await import('../../packages/tools/simulations/src/runnable.ts');

async function run({ simulation, seed }: Job): Promise<void> {
  const { violation } = await (await load({ simulation })).run(new RandomChooser(seed));
  if (violation !== undefined) throw new Error(`Seed ${seed} of ${simulation} failed: ${violation.message}`);
}

const port = parentPort as MessagePort;
port.on('message', async (job: Job | null) => {
  port.postMessage(job === null ? (await session.post('Profiler.takePreciseCoverage')).result : await run(job));
});

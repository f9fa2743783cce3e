/** Runs tasks in a pool whose threads fail as `fixtures/pool-fault.ts` arranges, and prints what it has seen as JSON. */
import { setTimeout as sleep } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { leaveTimer, triple } from '../fixtures/faulty-tasks.ts';
import { double, meet } from '../fixtures/healthy-tasks.ts';

/** Longer than the 30 seconds that a start or an import may take. */
const TIMEOUT = Number(process.env['POOL_TIMEOUT'] ?? 120_000);
const phase = process.argv[2];

let threads = 0;
process.on('worker', (worker) => {
  threads++;
  worker.once('exit', () => threads--);
});

const newCell = (): Int32Array => new Int32Array(new SharedArrayBuffer(4));
const outcomeOf = (call: Promise<unknown>): Promise<unknown> =>
  Promise.race([call.catch((error) => error.code), sleep(TIMEOUT, 'unsettled', { ref: false })]);

async function eventually(holds: () => boolean | Promise<boolean>): Promise<boolean> {
  for (const end = Date.now() + TIMEOUT; Date.now() < end; await sleep(100)) if (await holds()) return true;
  return false;
}

const system = await createSystem({
  nodes: 'inline',
  logLevel: 'fatal',
  compute: { threads: 2, threadsMin: 2, hangTimeout: 3_000, resourceLimits: { maxOldGenerationSizeMb: 64 } },
});
if (phase === 'idle') {
  const cell = newCell();
  await system.compute(leaveTimer, cell);
  Atomics.store(cell, 0, 1);
  await eventually(() => Atomics.load(cell, 0) === 2);
}
const victim = outcomeOf(system.compute(triple, 0));
const others = await Promise.all(Array.from({ length: 50 }, (_, n) => outcomeOf(system.compute(double, n))));
const report = {
  victim: await victim,
  others,
  keepsMinimum: await eventually(() => threads === 2),
  runsVictimAgain: await eventually(async () => {
    const outcomes = await Promise.all([1, 2, 3, 4].map((n) => outcomeOf(system.compute(triple, n))));
    return `${outcomes}` === '3,6,9,12';
  }),
  usesBothThreads: await eventually(async () => {
    const cell = newCell();
    const outcomes = await Promise.all([0, 1].map(() => outcomeOf(system.compute(meet, cell))));
    return outcomes.every((outcome) => outcome === true);
  }),
};
await system[Symbol.asyncDispose]();
const threadsAtStop = threads;
await sleep(200);
console.log(JSON.stringify({ ...report, threadsLeft: Math.max(threadsAtStop, threads) }));

/**
 * Compares the ABD register from `protocol` with the same algorithm as a hand-written core, under the same load:
 *
 *     npx troupe bench examples/protocols/overhead.ts --concurrency 1,64 --storage memory
 */
import { defineBenchmark } from 'troupe/bench';
import { benchmark, REGISTER } from 'troupe/workloads';
import { Register } from '../own-protocol/register.ts';
import { Abd } from './abd.ts';

async function start(...options: Parameters<typeof Register.start>): Promise<{ ask: object }> {
  const handle = await Register.start(...options);
  const write = (value: unknown) => handle.request({ kind: 'write', value });
  const read = async () => (await handle.request({ kind: 'read' })).value;
  return { ask: { write, read } };
}

export const core = defineBenchmark({
  ...benchmark({ name: Register.name, start }, REGISTER),
});
export const layer = benchmark(Abd, REGISTER);

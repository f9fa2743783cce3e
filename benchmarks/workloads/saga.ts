import { rate, type Workload } from './workload.ts';

export const STEPS_PER_SAGA = 5;
/** Each client has one saga in flight. */
export const SAGA_CLIENTS = 256;

function workload(name: string, log: string): Workload {
  const about = `Steps of ${STEPS_PER_SAGA}-step sagas from ${SAGA_CLIENTS} clients. A step does no work, and its result is synced to ${log} before the next step starts.`;
  return { name, about, results: [rate(name, 'steps/s')], count: 500_000, warmsAfter: 100_000 };
}

/** Saga orchestration with a durable log. */
export const SAGA: readonly Workload[] = [
  workload('durable-steps-256', 'a local log'),
  workload('replicated-steps-256', 'a Raft log with three members on disk'),
];

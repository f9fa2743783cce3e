import { VALUE_BYTES } from './raft.ts';
import { cost, rate, type Workload } from './workload.ts';

/** The default `evictAfter` of `nats`. */
export const EVICT_AFTER_MILLISECONDS = 10_000;

function ask(inFlight: number, count: number): Workload {
  const name = `ask-${inFlight}`;
  return {
    name,
    about: `Awaited requests to another process through one NATS server on loopback, with ${inFlight} in flight.`,
    results: [rate(name, 'asks/s')],
    count,
    ...(inFlight === 1 && { warmsAfter: 10_000 }),
  };
}

/** Several processes on one machine. */
export const CLUSTER: readonly Workload[] = [
  ask(256, 1_000_000),
  ask(1, 20_000),
  {
    name: 'raft-put-256',
    about: `Puts of ${VALUE_BYTES} bytes with 256 in flight, from a fourth process to three members in separate processes. Each is acknowledged once a majority has it on disk.`,
    results: [rate('raft-put-256', 'puts/s')],
    count: 500_000,
  },
  {
    name: 'entity-fail-over',
    about: `Time from the SIGKILL of one of three processes until all entities answer again, as a share of the default \`evictAfter\` of ${EVICT_AFTER_MILLISECONDS} ms. The store is a Raft group in the same processes, which are killed in turn.`,
    results: [cost('entity-fail-over', 'evictAfter')],
    count: 1,
    // A sample includes the restart of a process, and takes seconds. The samples of `isDraw` would take minutes.
    fixed: true,
    // The job's timeout then applies to each sample.
  },
];

import { VALUE_BYTES } from './raft.ts';
import { rate, type Workload } from './workload.ts';

function ask(inFlight: number, count: number): Workload {
  const name = `ask-${inFlight}`;
  return {
    name,
    about: `Awaited requests to another process through one NATS server on loopback, with ${inFlight} in flight.`,
    results: [rate(name, 'asks/s')],
    count,
    ...(inFlight === 1 && { warmsAfter: 10_000, alternates: true }),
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
];

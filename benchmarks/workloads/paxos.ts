import { MEMBER_CHANGE } from './member-change.ts';
import { VALUE_BYTES } from './raft.ts';
import { rate, type Workload } from './workload.ts';

export const PAXOS_OUTSTANDING = 256;

/** Multi-Paxos among three members. */
export const PAXOS: readonly Workload[] = [
  {
    name: 'commit-256',
    about: `Commands of ${VALUE_BYTES} bytes to an in-memory counter on three threads, with ${PAXOS_OUTSTANDING} in flight.`,
    results: [rate('commit-256', 'commands/s')],
    count: 1_000_000,
    warmsAfter: PAXOS_OUTSTANDING * 10_000,
  },
  MEMBER_CHANGE,
];

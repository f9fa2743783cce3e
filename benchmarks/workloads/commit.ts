import { rate, type Workload } from './workload.ts';

export const TRANSFERS_OUTSTANDING = 64;

function transfers(name: string, storage: string): Workload {
  return {
    name,
    about: `Serializable transactions that read and write three keys, one in each of three Raft groups ${storage}. ${TRANSFERS_OUTSTANDING} are in flight, on separate keys. Each group and the decision log have three members.`,
    results: [rate(name, 'transactions/s')],
    count: 20_000,
    warmsAfter: 20_000,
  };
}

/** Two-phase commit across Raft groups. */
export const COMMIT: readonly Workload[] = [
  transfers('three-groups-durable-64', 'on disk'),
  transfers('three-groups-memory-64', 'in memory'),
];

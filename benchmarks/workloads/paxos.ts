import type { Workload } from './workload.ts';

export const PAXOS: readonly Workload[] = [];

import type { Workload } from './workload.ts';

export const PBFT: readonly Workload[] = [];

import type { Workload } from './workload.ts';

export const CLUSTER: readonly Workload[] = [];

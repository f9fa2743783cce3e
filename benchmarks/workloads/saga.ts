import type { Workload } from './workload.ts';

export const SAGA: readonly Workload[] = [];

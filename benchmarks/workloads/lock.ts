import type { Workload } from './workload.ts';

export const LOCK: readonly Workload[] = [];

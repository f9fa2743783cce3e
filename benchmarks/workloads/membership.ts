import type { Workload } from './workload.ts';

export const MEMBERSHIP: readonly Workload[] = [];

import type { Workload } from './workload.ts';

export const COMMIT: readonly Workload[] = [];

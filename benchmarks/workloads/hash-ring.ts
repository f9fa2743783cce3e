import type { Workload } from './workload.ts';

export const HASH_RING: readonly Workload[] = [];

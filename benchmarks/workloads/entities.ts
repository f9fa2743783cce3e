import type { Workload } from './workload.ts';

export const ENTITIES: readonly Workload[] = [];

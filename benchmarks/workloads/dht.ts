import type { Workload } from './workload.ts';

export const DHT: readonly Workload[] = [];

/** tinypool: a small fork of piscina. */
import { Tinypool } from 'tinypool';
import { namedTaskPool, POOL_THREADS, taskWorkloads } from '../workloads/tasks.ts';
import type { Subject } from './subject.ts';

const filename = new URL('../workloads/task-functions.ts', import.meta.url).href;
const open = () => namedTaskPool(new Tinypool({ filename, minThreads: POOL_THREADS, maxThreads: POOL_THREADS }));

export const subjects: readonly Subject[] = [
  { name: 'tinypool', kind: 'peer', note: 'a pool of two worker threads', suites: { tasks: taskWorkloads(open) } },
];

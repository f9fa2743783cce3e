import { withoutPostgres } from '../peers/postgres/server.ts';
import { jobsInProcesses } from './graphile-worker.processes.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'graphile-worker',
    kind: 'peer',
    note: 'on a PostgreSQL server with default settings; concurrent enqueues share an `addJobs`, and the worker has a local queue and batched completions',
    unavailable: withoutPostgres,
    suites: {
      queue: { 'jobs-processes-64': () => jobsInProcesses(false), 'enqueue-1-remote': () => jobsInProcesses(true) },
    },
  },
];

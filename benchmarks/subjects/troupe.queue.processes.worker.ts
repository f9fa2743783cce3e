import { serveJobs } from '../peers/postgres/job-worker.ts';
import { JOBS_IN_FLIGHT } from '../workloads/queue.ts';
import { Jobs, join } from './troupe.queue.processes.ts';

const [connectionString, ...servers] = process.argv.slice(2) as [string, ...string[]];
const { queues } = await join('host', connectionString, servers);
let handled = 0;
queues.consume(Jobs, async () => void handled++, { concurrency: JOBS_IN_FLIGHT });
serveJobs(
  () => handled,
  async () => (await queues.stats(Jobs)).depth === 0,
);

/** The batching options are those of Graphile Worker's page on performance. */
import { Logger, run } from 'graphile-worker';
import pg from 'pg';
import { serveJobs } from '../peers/postgres/job-worker.ts';
import { JOBS_IN_FLIGHT } from '../workloads/queue.ts';

const connectionString = process.argv[2] as string;
const batching = { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 };
let handled = 0;
await run({
  logger: new Logger(() => () => {}),
  taskList: { mail: async () => void handled++ },
  preset: { worker: { connectionString, concurrentJobs: JOBS_IN_FLIGHT, maxPoolSize: 25, ...batching } },
});
const pool = new pg.Pool({ connectionString });
serveJobs(
  () => handled,
  async () => (await pool.query('SELECT FROM graphile_worker.jobs LIMIT 1')).rowCount === 0,
);

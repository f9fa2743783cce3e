export { JOB_STATUSES, savedJobs } from './service/saved-jobs.ts';
export { queuePart } from './service/start.ts';

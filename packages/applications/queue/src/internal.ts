export { CALL_ID } from './data/new-message.ts';
export { JOB_STATUSES, savedJobs } from './service/saved-jobs.ts';
export { entitiesOf, queuePart } from './service/start.ts';

export { intakeKey } from './data/intake.ts';
export { newMessage } from './definition/message.ts';
export type { QueueRef } from './entity/queue-entity.ts';
export { DELIVERIES_MAX, type Exchange, MOVES_MAX, type Outcome, type Reply } from './lanes/dispatch.ts';
export { JOB_STATUSES, savedJobs } from './service/saved-jobs.ts';
export { entitiesOf, queuePart } from './service/start.ts';

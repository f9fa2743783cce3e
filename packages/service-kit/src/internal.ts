export { nextPause } from './calls/backoff.ts';
export { CallRecord, hadNoEffect } from './calls/call-record.ts';
export { isLoss, isLostTooOften } from './calls/losses.ts';
export { limitStoreCall } from './calls/store-call.ts';
export { RESTART_BACKOFF } from './groups/member-actors.ts';
export { warnIfPrivate } from './groups/private-service.ts';
export { warnOfUnusedStores } from './groups/unused-stores.ts';
export { type RetryOptions, retryPolicy, StepRejection } from './retry-options.ts';
export { markInUse } from './volumes/directories-in-use.ts';

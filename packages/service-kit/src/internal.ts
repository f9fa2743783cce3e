export { nextPause } from './calls/backoff.ts';
export { CallRecord, hadNoEffect } from './calls/call-record.ts';
export { isLoss, isLostTooOften } from './calls/losses.ts';
export { limitStoreCall } from './calls/store-call.ts';
export { RESTART_BACKOFF } from './groups/member-actors.ts';
export { type RetryOptions, retryPolicy, StepRejection } from './retry-options.ts';

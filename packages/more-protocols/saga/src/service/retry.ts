/** The retry options of a durable step, and the rules that apply them: `@troupe/saga/retry`. */
export {
  type AttemptProgress,
  afterCrash,
  checkpointDelay,
  delayLeft,
  FIRST_PROGRESS,
  firstSuspects,
  isSuspect,
  JITTER_STEPS,
  RECOVERY_TIMING,
  type RecoveryTiming,
  type RetryPolicy,
  retryDelay,
  timeoutLeft,
} from '@troupe/protocol/internal';

export { type RetryOptions, retryPolicy, StepRejection } from '@troupe/service-kit/internal';

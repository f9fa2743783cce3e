/** Decides what a value that a handler throws means for its message. */

import type { BareKernel } from '@troupe/actors/host';
import { isTroupeFailure } from '@troupe/entity/internal';
import { isTroupeError } from '@troupe/protocol';
import { countsOutage, isLostCall, isServiceOutage, type WorkPolicy } from '@troupe/service-kit/internal';
import { storeError } from '../data/stored-error.ts';
import { MessageRejection, MessageRetry } from '../errors.ts';
import type { Failure } from '../lanes/lane.ts';

/** The entity that a job calls may end its thread every time, so only this many such failures use no attempt. */
const LOST_CALLS_MAX = 4;

/** @param deferrals The message's earlier failures that used no attempt. */
export function failureOf(kernel: BareKernel, policy: WorkPolicy, thrown: unknown, deferrals = 0): Failure {
  const error = storeError(kernel, thrown);
  if (thrown instanceof MessageRejection || isTroupeError(thrown, 'TROUPE_ENTITY_TELL_AMBIGUOUS'))
    return { error, isFinal: true };
  if (thrown instanceof MessageRetry)
    return { error, isFinal: false, delay: thrown.delay, isDeferral: !thrown.usesAttempt };
  const isOutage = (isTroupeFailure(thrown) || isServiceOutage(thrown)) && !countsOutage(policy, thrown);
  return { error, isFinal: false, isDeferral: isOutage && (deferrals < LOST_CALLS_MAX || !isLostCall(thrown)) };
}

/** Returns the level and the text of the log record. */
export function describeFailure(
  { isFinal, isDeferral, delay }: Failure,
  isLastAttempt: boolean,
): [level: 'debug' | 'warn' | 'error', text: string] {
  if (isDeferral && delay !== undefined) return ['debug', 'a handler postponed its message'];
  if (isDeferral) return ['warn', 'a message failed because a service is unavailable, and used no attempt'];
  if (isFinal || isLastAttempt) return ['error', 'a message failed, and becomes a dead letter'];
  return ['warn', 'a message failed, and will be retried'];
}

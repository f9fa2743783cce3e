/** Decides what a client learns about an error. The messages of other services name paths, nodes and stores. */

import type { Logger } from '@troupe/actors';
import { type ErrorKind, isTroupeError } from '@troupe/protocol';
import type { Failure } from '../contract.ts';

type Description = readonly [status: number, message?: string];

const BY_KIND: Readonly<Record<ErrorKind, Description>> = {
  cancelled: [503, 'The server cancelled the request.'],
  timeout: [504, 'The request timed out.'],
  unavailable: [503, 'The service is unavailable. Try again later.'],
  'not-running': [503, 'The service is not running. Try again later.'],
  closed: [503, 'The service has stopped. Try again later.'],
  'outcome-unknown': [504, 'The request may have taken effect.'],
  overloaded: [429, 'The service is overloaded. Try again later.'],
  invalid: [400, 'The service rejected the request.'],
  failed: [500, "The request failed. The cause is in the server's log."],
};

/** These errors are part of normal use, and are not logged. Those without a message here keep their message and data. */
const BY_CODE: Readonly<Record<string, Description>> = {
  TROUPE_REFUSED: [422],
  TROUPE_WEB_REQUEST_INVALID: [400],
  TROUPE_WEB_UNAUTHENTICATED: [401],
  TROUPE_WEB_FORBIDDEN: [403],
  TROUPE_WEB_NOT_FOUND: [404],
  TROUPE_WEB_TOO_LARGE: [413],
  TROUPE_WEB_OVERLOADED: [429],
  TROUPE_WEB_UNAVAILABLE: [503],
  TROUPE_WEB_OUTCOME_UNKNOWN: [409],
  TROUPE_WEB_STREAM_GAP: [410],
  TROUPE_WEB_USER_CHANGED: [403],
  TROUPE_ENTITY_CURSOR_INVALID: [400, 'The cursor is malformed. Pass the cursor of an event.'],
  TROUPE_ENTITY_CURSOR_EXPIRED: [410, 'The events after this cursor are gone. Start again without a cursor.'],
  TROUPE_ENTITY_REPLY_DISCARDED: [409, 'The call has been applied, but its reply is gone. Do not repeat it.'],
  TROUPE_ENTITY_REQUEST_ID_CONFLICT: [409, 'This request id was used for another input. Use a new id.'],
  TROUPE_QUEUE_ID_CONFLICT: [409, 'This key was used for another message. Use a new key.'],
  TROUPE_WORKFLOW_ID_CONFLICT: [409, 'A run with this key has another input. Use a new key.'],
  TROUPE_WORKFLOW_FINISHED: [409, 'The run has already ended.'],
  TROUPE_WORKFLOW_NOT_FOUND: [404, 'No run has this key.'],
};

export const statusOf = ({ code, kind }: Failure): number => (BY_CODE[code] ?? BY_KIND[kind])[0];

/** Whether `jose` or `jsonwebtoken` has rejected a token. A failure to fetch the keys is an outage instead. */
export function isTokenError(error: unknown): boolean {
  const { name, code, message } = (error ?? {}) as Record<string, unknown>;
  if (name === 'JsonWebTokenError') return !String(message).includes('secret or public key');
  return name === 'TokenExpiredError' || /^ERR_JW[ST]_/.test(String(code));
}

export const mayRetry = (error: unknown): boolean =>
  isTroupeError(error) &&
  error.kind in BY_KIND &&
  error.kind !== 'invalid' &&
  error.kind !== 'failed' &&
  error.code !== 'TROUPE_ENTITY_HANDLER_TIMEOUT';

export function logFailure(error: unknown, log: Logger, route: string): void {
  const known = isTroupeError(error) && error.kind in BY_KIND ? error : undefined;
  // Services report their own outages, but one that was never started cannot.
  const level = mayRetry(error) && known?.kind !== 'not-running' ? 'debug' : 'error';
  if (known === undefined || !(known.code in BY_CODE)) log[level]({ route, err: error }, 'a gateway request failed');
}

/** Returns the public form of an error, and logs what that hides. */
export function failureOf(error: unknown, log: Logger, route: string): Failure {
  const known = isTroupeError(error) && error.kind in BY_KIND ? error : undefined;
  const { code, kind } = known ?? ({ code: 'TROUPE_WEB_INTERNAL', kind: 'failed' } as const);
  const isRetryable = mayRetry(error);
  logFailure(error, log, route);
  const [, message] = BY_CODE[code] ?? BY_KIND[kind];
  if (message !== undefined) return { code, kind, message, isRetryable };
  return { code, kind, message: known?.message as string, data: known?.data ?? {}, isRetryable };
}

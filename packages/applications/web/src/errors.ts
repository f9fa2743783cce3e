import type { ErrorCode } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';

/** The error codes of the gateway and its client, with their meanings and remedies. */
export const WEB_ERRORS = {
  TROUPE_WEB_UNAUTHENTICATED: 'The credentials are missing, wrong or expired. Sign in again.',
  TROUPE_WEB_FORBIDDEN:
    "`authorize` did not return true, or the request came from an origin that is not in the gateway's `origins`.",
  TROUPE_WEB_NOT_FOUND: 'The gateway has no such route, or no actor has that name. Check the path and the method.',
  TROUPE_WEB_REQUEST_INVALID:
    "The request is malformed, or its input does not match the route's schema. Correct the problems in `data.issues`.",
  TROUPE_WEB_TOO_LARGE: "The request exceeds the gateway's `limits.bodyBytes` or `limits.depth`. Send less.",
  TROUPE_WEB_OVERLOADED:
    "One of the gateway's `limits` on streams, waiting calls or the rate of calls is reached. Close some streams, or send less.",
  TROUPE_WEB_STREAM_GAP:
    'Values of a streaming handler may have been lost, because its session or its source ended. Open it again, and read the state to catch up.',
  TROUPE_WEB_USER_CHANGED:
    "The credentials belong to another user than the client's `user`, so the request was not run. Create a client for each user.",
  TROUPE_WEB_UNAVAILABLE:
    'The gateway could not be reached or is stopping, or a stream lost its connection. Try again later.',
  TROUPE_WEB_OUTCOME_UNKNOWN:
    'A call got no response, and may have taken effect. Unless it went to a plain actor, repeat it with `data.requestId`.',
  TROUPE_WEB_CANCELLED: "The call's signal aborted. If it had been sent, the kind is `outcome-unknown`.",
  TROUPE_WEB_INTERNAL:
    "The application threw an error, which is in the server's log. Throw a `Refusal` to send a message to the client.",
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const webError: ErrorFactory<keyof typeof WEB_ERRORS> = createError;

export const invalid = (message: string): Error => webError('TROUPE_WEB_REQUEST_INVALID', message);

export const notFound = (): Error =>
  webError('TROUPE_WEB_NOT_FOUND', 'The gateway has no such route. Its routes are listed in openapi.json.');

export const tooDeep = (): Error => webError('TROUPE_WEB_TOO_LARGE', 'The input is nested too deeply. Flatten it.');

export const unauthenticated = (): Error =>
  webError('TROUPE_WEB_UNAUTHENTICATED', 'The credentials are missing, wrong or expired. Sign in again.');

export const stopping = (): Error => webError('TROUPE_WEB_UNAVAILABLE', 'The gateway is stopping. Try again.');

export const gap = (): Error =>
  webError('TROUPE_WEB_STREAM_GAP', 'Values of this stream may have been lost. Open it again.');

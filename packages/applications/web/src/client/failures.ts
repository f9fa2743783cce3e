/** The failures with which the client itself ends a call. */

import { type RequestFailure, UNAUTHENTICATED, unavailable } from './transport.ts';

const NAME_THE_USER =
  "To have such a call retried, pass the caller's id to createClient, as in user: () => currentUser.id.";

export const OVERLOADED: RequestFailure = {
  code: 'TROUPE_WEB_OVERLOADED',
  kind: 'overloaded',
  message: 'The gateway did not accept the call in time, because too many were sent or waiting. Send less.',
};

export const USER_CHANGED: RequestFailure = {
  code: 'TROUPE_WEB_USER_CHANGED',
  kind: 'outcome-unknown',
  message: "Another user signed in before the call was answered. Repeat it with the first user's credentials.",
};

export const CREDENTIALS_CHANGED: RequestFailure = {
  code: UNAUTHENTICATED,
  kind: 'failed',
  message: `The call's credentials were rejected, and the current ones may be another user's. ${NAME_THE_USER}`,
};

export const COOKIE_UNKNOWN: RequestFailure = unavailable(
  `The gateway could not be reached when the call was made, and the cookie may be another user's by now. ${NAME_THE_USER}`,
);

export const HEADERS_LATE: RequestFailure = unavailable(
  `The headers function failed when the call was made, and its later result may be another user's. ${NAME_THE_USER}`,
);

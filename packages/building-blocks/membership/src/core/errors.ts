import { type ErrorCode, type ErrorKind, TroupeError } from '@troupe/protocol';

/** The error codes of membership, with their meaning and remedy. */
export const MEMBERSHIP_ERRORS = {
  TROUPE_MEMBERSHIP_DUPLICATE_MEMBER:
    'A member id is listed twice, or a member with that id is already running in the cluster. Choose another id or cluster name.',
  TROUPE_MEMBERSHIP_UNKNOWN_MEMBER: 'The cluster has no running member with that id. Check the id against the view.',
  TROUPE_MEMBERSHIP_NOT_FAILED: 'Only a failed member can be removed. Use `leave` for a member that is running.',
  TROUPE_MEMBERSHIP_UNAVAILABLE:
    'No member can take the request: none is running, none with the role is active, or this side of a split is fenced. Retry after the cluster recovers.',
  TROUPE_MEMBERSHIP_TIMEOUT:
    "The view did not reach the expected state, or a request did not finish, in time. If the kind is 'outcome-unknown', the change may still take effect. Inspect the members in the error data, or raise the timeout.",
  TROUPE_MEMBERSHIP_CANCELLED:
    "The call's signal aborted. If the kind is 'outcome-unknown', the change may still take effect: inspect the view.",
  TROUPE_MEMBERSHIP_CLOSED: 'The membership handle was closed, or its owner stopped. Call `attach` for a new handle.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** Creates an error with one of the codes in {@link MEMBERSHIP_ERRORS}. */
export function membershipError(
  code: keyof typeof MEMBERSHIP_ERRORS,
  message: string,
  data: Readonly<Record<string, unknown>> = {},
  kind?: ErrorKind,
): TroupeError {
  return new TroupeError(code, message, { data, ...(kind && { kind }) });
}

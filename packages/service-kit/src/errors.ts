import { type ErrorCode, TroupeError } from '@troupe/protocol';

/** The error codes that all services share, with their meanings and remedies. */
export const SERVICE_ERRORS = {
  TROUPE_GROUP_INCOMPLETE:
    'A group across processes could not be created, because the processes in data.missing did not start it in time. Start all listed processes. Later starts do not wait for the others.',
  TROUPE_GROUP_MISMATCH:
    'The list of members differs from that of another process, of an interrupted first start, or of the stored group. Nothing was started. Use the same list everywhere, and change the members of a running group through its handle.',
  TROUPE_SERVICE_CANCELLED: 'The call’s signal aborted. The call had no effect.',
  TROUPE_SERVICE_TIMEOUT: 'The call’s timeout expired. The call had no effect.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export function serviceError(
  code: keyof typeof SERVICE_ERRORS,
  message: string,
  data: Readonly<Record<string, unknown>>,
  cause?: unknown,
): TroupeError {
  return new TroupeError(code, message, cause === undefined ? { data } : { data, cause });
}

import { type ErrorCode, TroupeError } from '@troupe/protocol';

/** The error codes that all protocol groups share, with their meanings and remedies. */
export const REPLICATION_ERRORS = {
  TROUPE_GROUP_INCOMPLETE:
    'A group across processes could not be created, because the processes in data.missing did not start it in time. Start all listed processes. Later starts do not wait for the others.',
  TROUPE_GROUP_MISMATCH:
    'Two processes, or two attempts, tried to create one group with different members. Nothing was started. Use the same list everywhere.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export function replicationError(
  code: keyof typeof REPLICATION_ERRORS,
  message: string,
  data: Readonly<Record<string, unknown>>,
): TroupeError {
  return new TroupeError(code, message, { data });
}

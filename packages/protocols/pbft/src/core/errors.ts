import { type ErrorCode, TroupeError } from '@troupe/protocol';

/** The error codes of this package, with their causes and remedies. */
export const PBFT_ERRORS = {
  TROUPE_PBFT_TOO_FEW_REPLICAS:
    'A group needs at least 3f+1 replicas to tolerate f faulty ones, and f is at least 1. Add replicas or lower `faults`.',
  TROUPE_PBFT_REQUEST_TOO_LARGE:
    'An operation is larger than `requestBytesMax`. Nothing was sent. Split the operation, or raise the limit on every replica and client.',
  TROUPE_PBFT_PROOF_INVALID:
    'An equivocation proof is malformed, has a bad signature, or shows no conflict. Check that the public keys and group name are those of the group that produced it.',
  TROUPE_PBFT_FOREIGN_STORE:
    'The stored records belong to another replica or group, were written with different group settings, or have an unknown format version. Start the replica with its own store and its original settings.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export function pbftError(code: keyof typeof PBFT_ERRORS, message: string, data: Record<string, unknown>): TroupeError {
  return new TroupeError(code, message, { data });
}

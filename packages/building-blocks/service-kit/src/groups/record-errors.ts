/** The errors of a member that does not match the record of its group. */
import { type ErrorCode, type NodeId, TroupeError } from '@troupe/protocol';
import { serviceError } from '../errors.ts';
import type { StoreLocation } from '../volumes/location.ts';
import type { VolumeErrors } from '../volumes/volumes.ts';

export type RecordErrors = Pick<VolumeErrors, 'foreign' | 'lostAdvice'>;

/** Returns the error for an older copy of a store. `witnesses` have seen a later state of it. */
export function outdatedStore(
  { lostAdvice = 'If that is lost, restore a backup into a new group.' }: RecordErrors,
  { path, cluster, self }: StoreLocation,
  witnesses: readonly NodeId[],
): TroupeError {
  return serviceError(
    'TROUPE_GROUP_STORE_OUTDATED',
    `The store of ${self} at ${path} is an older copy: a later state of it is known to ${witnesses.join(', ')}. It may have forgotten votes and acknowledged writes, so it cannot run in '${cluster}'. Mount the current store. ${lostAdvice} If all stores were set back on purpose, stop all members and run 'troupe accept' on their directories.`,
    { path, cluster, self, witnesses },
  );
}

export function foreignStore(
  errors: RecordErrors,
  { path, self }: StoreLocation,
  others: readonly NodeId[],
): TroupeError {
  return new TroupeError(
    errors.foreign,
    `The store at ${path} was created separately from the stores of ${others.join(', ')}, which are running. It cannot run with them. Check the path and the mount, in those processes too.`,
    { data: { groups: [[self], others] } },
  );
}

/** The machine that a process runs. */
export interface MachineClaim {
  /** Identifies the machine and every setting that its results depend on. */
  readonly version: string;
  /** Whether the program has declared an upgrade, so that other members may run another version. Absent if it cannot. */
  readonly isAccepted?: boolean;
  readonly code: ErrorCode;
}

export function otherMachine(
  { version, code, isAccepted }: MachineClaim,
  group: string,
  member: NodeId,
  known: string,
): TroupeError {
  return new TroupeError(
    code,
    `This process cannot be a member of '${group}': it runs the machine ${version}, but ${member} runs ${known}. The same commands could give different results. Use the same version and settings everywhere${isAccepted === undefined ? '' : ', or upgrade the existing members first (acceptMachine)'}.`,
    { data: { known, version, member } },
  );
}

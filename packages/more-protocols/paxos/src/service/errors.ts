import type { ErrorCode } from '@troupe/protocol';
import { ClientErrors } from '@troupe/replication';
import { createError, type ErrorFactory } from '@troupe/service-kit';

/** The error codes of the Paxos service, with their causes and remedies. */
export const PAXOS_ERRORS = {
  TROUPE_PAXOS_UNAVAILABLE:
    'No leader accepted the request in time, and it had no effect. Check `handle.status()`: a phase 1 and a phase 2 quorum must be running.',
  TROUPE_PAXOS_OUTCOME_UNKNOWN:
    'A command was sent but not answered. It is applied once or not at all. A linearizable read on the same handle shows which.',
  TROUPE_PAXOS_CANCELLED: "The request's signal was aborted, and the request had no effect.",
  TROUPE_PAXOS_OVERLOADED:
    "The handle's request queue is full, or the leader stayed at its limit. Wait for pending requests before sending more.",
  TROUPE_PAXOS_COMMAND_INVALID:
    'A command is larger than `commandBytesMax` or cannot be stored. It was not applied. Split it, or remove the part that the message names.',
  TROUPE_PAXOS_MACHINE_FAILED:
    "The machine's `apply` or `query` threw, or `apply` returned a value that cannot be stored. Fix the machine.",
  TROUPE_PAXOS_CLOSED: 'The handle is closed. Start the group again, or attach a new handle.',
  TROUPE_PAXOS_REFUSED: 'The key-value machine rejected a command or query, and nothing changed. See `data.reason`.',
  TROUPE_PAXOS_COMPACTED:
    'A watch fell behind the history that the key-value machine keeps. Read the range again, and watch from its revision.',
  TROUPE_PAXOS_NOT_RUNNING:
    'No member of that group is running, or the member in `data.id` is not. Start it first, or check its name.',
  TROUPE_PAXOS_STORE_MISSING:
    "A member's store does not exist, and the others are not a quorum or run in other processes. For a new group, set `storage.create`. Otherwise check the path and the mount, or replace the member.",
  TROUPE_PAXOS_FOREIGN_STORE:
    'The path holds other files, or a store with another group, machine version, format, set of acceptors or quorum sizes. Use the original settings or another directory. To upgrade the machine, use `acceptMachine`.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

export const paxosError: ErrorFactory<keyof typeof PAXOS_ERRORS> = createError;

export const clientErrors: ClientErrors = new ClientErrors({
  noLeader: 'TROUPE_PAXOS_UNAVAILABLE',
  diskFailed: 'TROUPE_PAXOS_UNAVAILABLE',
  outcomeUnknown: 'TROUPE_PAXOS_OUTCOME_UNKNOWN',
  cancelled: 'TROUPE_PAXOS_CANCELLED',
  overloaded: 'TROUPE_PAXOS_OVERLOADED',
  commandTooLarge: 'TROUPE_PAXOS_COMMAND_INVALID',
  commandMalformed: 'TROUPE_PAXOS_COMMAND_INVALID',
  resultMalformed: 'TROUPE_PAXOS_MACHINE_FAILED',
  queryFailed: 'TROUPE_PAXOS_MACHINE_FAILED',
  closed: 'TROUPE_PAXOS_CLOSED',
  refused: 'TROUPE_PAXOS_REFUSED',
  compacted: 'TROUPE_PAXOS_COMPACTED',
});

import type { ErrorCode } from '@troupe/protocol';
import { createError, type ErrorFactory } from '@troupe/service-kit';

/** The error codes of Raft clusters, handles and stores, with their meanings. */
export const RAFT_HOST_ERRORS = {
  TROUPE_RAFT_NO_LEADER:
    'No leader accepted the request in time, so it had no effect. A quorum of members must be running and connected: check handle.status(). data.last describes the last attempt.',
  TROUPE_RAFT_OUTCOME_UNKNOWN:
    'The request was sent, and then it timed out, its signal aborted or its session expired. It may have been applied, or may still be. For a command, a linearizable read on the same handle shows which.',
  TROUPE_RAFT_CANCELLED: 'The request’s signal aborted before it was sent. It had no effect.',
  TROUPE_RAFT_OVERLOADED:
    'The handle’s request queue is full, or the leader stayed at its limit. Wait for pending requests before sending more.',
  TROUPE_RAFT_COMMAND_TOO_LARGE:
    'A command is larger than commandBytesMax. Split it, or store large values elsewhere and replicate their names.',
  TROUPE_RAFT_COMMAND_MALFORMED:
    'A command holds a value that cannot be stored, such as a function, a ref or an instance of an unregistered class. Nothing was sent. The message has its path.',
  TROUPE_RAFT_RESULT_MALFORMED:
    'The machine’s apply returned a result that cannot be stored. The command was applied: do not repeat it. Make apply synchronous, and return a value that a message can carry, without refs.',
  TROUPE_RAFT_INVALID_CHANGE:
    'The membership change is not valid for the current configuration. The message gives the reason. Check handle.status().',
  TROUPE_RAFT_CHANGE_IN_PROGRESS:
    'Another membership change is in progress, or the leader has not committed an entry yet. Wait, then check whether the change is still needed.',
  TROUPE_RAFT_NOT_CAUGHT_UP:
    'The new voter is not a learner yet, lacks committed entries or is unresponsive, so it could cost the quorum. No votes have changed. Use handle.join, or add it as a learner and wait.',
  TROUPE_RAFT_QUORUM_SILENT:
    'The membership change would leave no responsive quorum, and could then be neither committed nor undone. Nothing was changed. Restart or remove the members in data.silent first.',
  TROUPE_RAFT_TRANSFER_FAILED:
    'The intended leader is unresponsive, or did not take over in three attempts. data.leader is still the leader. Choose another member, or check handle.status().',
  TROUPE_RAFT_DISK_FAILED:
    'The leader’s disk rejected writes until the request timed out. Free space or repair the disk, or transfer leadership.',
  TROUPE_RAFT_NO_LEASE:
    'Lease reads are off, or too few members support the lease. Read with consistency read-index, or set leaseReads in defineRaft.',
  TROUPE_RAFT_ROLE:
    'The member’s role does not allow the request. data.node is the member that was asked. Ask another.',
  TROUPE_RAFT_QUERY_FAILED: 'The machine’s query threw. The message includes its error. The member keeps running.',
  TROUPE_RAFT_APPLY_FAILED:
    'The machine’s apply threw, and the member crashed. The cause is the thrown error. The command is in the log and is applied again at each restart, so fix apply and restart the cluster. Report a failed command in its result instead.',
  TROUPE_RAFT_REFUSED:
    'The key-value machine rejected a command or query, and changed nothing. The message explains why, and data.reason gives a stable value.',
  TROUPE_RAFT_COMPACTED:
    'Changes that a watch needs have been dropped, or the store was restored from before the watch’s revision. Read the range again, and watch from the revision of its first page.',
  TROUPE_RAFT_CLOSED: 'The handle has been closed, or its system or actor has stopped. Start or attach another handle.',
  TROUPE_RAFT_MEMBER_UNKNOWN:
    'The handle knows no member of that name, or the cluster to attach to is not running. Use raft.start to start a cluster, and handle.join to add a member.',
  TROUPE_RAFT_STORE_MISSING:
    'A member’s store does not exist. It is never created implicitly, so that a lost disk does not look like a fresh start. Use bootstrap or storage.create for a new cluster, or storage.join or handle.replaceMember for a new member or a lost disk. Otherwise check the path and the mount.',
  TROUPE_RAFT_STORE_EXISTS:
    'A store already exists where a new one was to be created. Start the existing cluster, or choose another directory.',
  TROUPE_RAFT_OTHER_MACHINE:
    'The store was applied by another machine, or with other limits or session options, so its log could give different results. Start it with the original machine, or see the option acceptMachine of raft.start.',
  TROUPE_RAFT_GROUP_UNKNOWN:
    'The volume does not hold the named group, or holds several and none was named. data.groups lists their names.',
  TROUPE_RAFT_STORE_DAMAGED:
    'A store lacks its identity record, or has an unreadable record. Keep the files. Start with storage.join, call handle.replaceMember, or restore a backup.',
  TROUPE_RAFT_BACKUP_MISSING:
    'The backup file cannot be read. The message includes the file system’s error. Nothing was written. Check the path.',
  TROUPE_RAFT_BACKUP_FAILED:
    'The backup file cannot be created or written, and no partial file was kept. data.reason is the file system’s error code. Free space, or name a new file in an existing directory.',
  TROUPE_RAFT_BACKUP_MALFORMED:
    'The file is not a backup, is damaged, or has a newer format. Nothing was written. Use another backup.',
  TROUPE_RAFT_LOSS_NOT_ACCEPTED:
    'Recovery from a lost quorum may lose acknowledged commands, and acceptLoss was not set. Bring back a quorum of the old members if possible. Accept the loss only if their disks are gone.',
} as const satisfies Readonly<Record<ErrorCode, string>>;

/** A code in `RAFT_HOST_ERRORS`. */
export type RaftErrorCode = keyof typeof RAFT_HOST_ERRORS;

export const raftError: ErrorFactory<RaftErrorCode | 'TROUPE_RAFT_FOREIGN_STORE'> = createError;

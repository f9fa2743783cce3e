/** The Raft definition of the embedded lock table. Snapshots name this module, so it must stay at this path. */
import { type LockCommand, type LockResult, lockTable } from '@troupe/lock';
import { defineRaft, type RaftDefinition } from '../raft/define-raft.ts';

export const LockTable: RaftDefinition<LockCommand, readonly string[], LockResult, readonly string[]> = defineRaft(
  import.meta,
  'LockTable',
  lockTable,
);

/** The Raft definition of the embedded lock table. Snapshots name this module, so it must stay at this path. */

import { defineRaft, type RaftDefinition } from '@troupe/raft/service';
import { type LockCommand, type LockResult, lockTable } from '../index.ts';

export const LockTable: RaftDefinition<LockCommand, readonly string[], LockResult, readonly string[]> = defineRaft(
  import.meta,
  'LockTable',
  lockTable,
);

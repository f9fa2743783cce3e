/** The Raft definition of the embedded lock table. Snapshots name this module, so it must stay at this path. */

import { ticks } from '@troupe/protocol';
import { defineRaft, type RaftDefinition } from '@troupe/raft/service';
import { type LockCommand, type LockQuery, type LockResult, lockTable } from '../index.ts';

export const LockTable: RaftDefinition<LockCommand, LockQuery, LockResult, readonly string[]> = {
  ...defineRaft(
    import.meta,
    'LockTable',
    lockTable,
    // Claims expire by log time at the next command, so an idle table needs no timer.
    { raft: { quiesceTicks: ticks(1_000) } },
  ),
  hasUnorderedReads: true,
};

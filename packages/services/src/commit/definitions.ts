/** The Raft machines of the transaction services. Stored snapshots name this module, so it must not move. */
import { decisionLog, transactionalStore } from '@troupe/commit';
import { defineRaft } from '../raft/define-raft.ts';

export const DecisionLog = defineRaft(import.meta, 'DecisionLog', decisionLog);
export const TransactionalGroup = defineRaft(import.meta, 'TransactionalGroup', transactionalStore);

/** The Raft machines of the transaction services. Stored snapshots name this module, so it must not move. */

import { defineRaft } from '@troupe/raft/service';
import { HOOKS } from '@troupe/state-machine/internal';
import { decisionLog, transactionalStore } from '../index.ts';

const SHARED = { hasUnorderedReads: true };

export const DecisionLog = Object.assign(
  defineRaft(import.meta, 'DecisionLog', Object.assign({ [HOOKS]: { isBuiltIn: true } }, decisionLog)),
  SHARED,
);
export const TransactionalGroup = Object.assign(
  defineRaft(import.meta, 'TransactionalGroup', transactionalStore),
  SHARED,
);

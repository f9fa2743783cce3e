/** Advances the commit index, and runs everything that depends on it. */

import { assert } from '@troupe/protocol';
import { takeSnapshotIfDue } from '../log/compaction.ts';
import type { LogIndex } from '../log/entry.ts';
import { termAt } from '../log/log.ts';
import { configurationsCommitted, leadConfiguration } from '../membership/configuration-change.ts';
import { answerConfirmed, onTermCommitted } from '../requests/reads.ts';
import { RULES } from '../rules.ts';
import type { Step } from '../state.ts';
import { commitTo, committableIndex } from './commit.ts';
import { sendShare } from './replication.ts';

/** Commits whatever a quorum has stored since the last check. */
export function tryCommit(step: Step): void {
  const { leadership, durable } = step.state;
  if (leadership === null) return;
  const index = committableIndex(step, leadership);
  if (index === undefined) return;
  if (step.rules.mayCommit === RULES.mayCommit)
    assert(termAt(durable.log, index) === durable.term, 'a leader to commit only with an entry of its own term');
  advanceTo(step, index);
  if (step.state.leadership === leadership) sendShare(step, leadership, 'committed');
}

export function advanceTo(step: Step, index: LogIndex): void {
  const { state, rules } = step;
  const { durable, volatile, leadership } = state;
  if (index <= volatile.commitIndex) return;
  const configurations = commitTo(step, index);
  if (configurations.length > 0) configurationsCommitted(step, configurations);
  if (leadership !== null) {
    if (rules.mayServeReads(termAt(durable.log, index), durable.term)) onTermCommitted(step, leadership);
    leadConfiguration(step, leadership);
  }
  answerConfirmed(step);
  takeSnapshotIfDue(step);
}

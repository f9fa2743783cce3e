/** Builds the reply to a `status` request. */
import type { Ticks } from '@troupe/protocol';
import type { LogIndex, Term } from '../log/entry.ts';
import { lastIndexOf, termAt } from '../log/log.ts';
import { configurationOf } from '../membership/member-roles.ts';
import type { Leadership, Step } from '../state.ts';
import type { RaftStatus } from './requests.ts';

export function statusOf(step: Step): RaftStatus {
  const { durable, volatile, settings, leadership } = step.state;
  const { log } = durable;
  return {
    self: settings.self,
    role: volatile.role,
    term: durable.term,
    vote: durable.vote,
    leader: volatile.leader,
    commitIndex: volatile.commitIndex,
    commitTerm: termAt(log, volatile.commitIndex) as Term,
    lastApplied: volatile.lastApplied,
    isRestoring: volatile.restoring > 0,
    firstLogIndex: (log.base.index + 1) as LogIndex,
    lastLogIndex: lastIndexOf(log),
    durableIndex: volatile.disk.durableIndex,
    diskFailure: volatile.disk.failure,
    configuration: configurationOf(step),
    progress: (leadership?.peers ?? []).map(({ node, state, matchIndex, nextIndex, isActive, shieldTicks }) => ({
      node,
      state,
      matchIndex,
      nextIndex,
      // A peer that has not answered yet counts as active in the quorum check, but is not reported as active.
      isActive: isActive && shieldTicks !== null,
      shieldTicks,
    })),
    leaseUntil: leadership === null ? null : leaseUntil(step, leadership),
    ...(volatile.disk.failure !== null && {
      durableTerm: termAt(log, volatile.disk.durableIndex),
      resignedTerm: volatile.resignedTerm,
    }),
    ...(volatile.isQuiescent === true && { isQuiescent: true }),
  };
}

function leaseUntil({ state }: Step, { lease }: Leadership): Ticks | null {
  const { leaseTicks } = state.settings;
  if (leaseTicks === null || lease.startedAt === null || lease.isVoid) return null;
  return (lease.startedAt + leaseTicks) as Ticks;
}

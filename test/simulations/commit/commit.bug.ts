/** Injected bugs in two-phase commit, which the explorer and the simulator must find. */

import { type CommitMessage, type TwoPhaseCommit, twoPhaseCommit } from '@troupe/commit';
import type { Effects } from '@troupe/protocol';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import type { CommitObserved } from './commit.ts';

type Out = Effects<TwoPhaseCommit>;

export const bugs: readonly InjectedBug<TwoPhaseCommit, CommitObserved>[] = [
  bug('commit-1', 'a coordinator that restarts without a decision ignores inquiries instead of aborting', {
    event: (event, state) =>
      event.kind === 'message' && event.message.kind === 'inquire' && state.phase === 'idle' ? undefined : event,
  }),
  bug('commit-2', 'a vote is sent before it is durable', { out: (out) => ({ send: sendWithoutWaiting('vote', out) }) }),
  bug('commit-3', 'a decision is sent before it is durable', {
    out: (out, { role }) => (role === 'coordinator' ? { send: sendWithoutWaiting('decision', out) } : {}),
  }),
  bug('commit-4', 'a participant that voted yes aborts unilaterally after a timeout', {
    event: (event, state, out) => {
      if (event.kind !== 'timeout' || event.timer !== 'ask' || state.phase !== 'prepared') return event;
      state.phase = 'deciding';
      state.decision = 'abort';
      out.persist('decision', { kind: 'decision', decision: 'abort' });
      return undefined;
    },
  }),
  bug('commit-5', 'the client receives the outcome before it is durable', {
    after: (_event, state, out) => {
      if (state.role !== 'coordinator' || state.phase !== 'deciding' || state.decision === undefined) return;
      for (const id of state.waiting.splice(0)) out.reply(id, { kind: 'outcome', decision: state.decision });
    },
  }),
  bug('commit-6', 'a vote is acknowledged before it is durable', {
    after: (_event, state, out) => {
      if (state.role !== 'participant' || state.phase !== 'voting' || state.vote === undefined) return;
      out.reply(state.voter, { kind: 'voted', vote: state.vote });
      state.voter = null;
    },
  }),
  bug('commit-7', 'the last yes vote is counted as a no', {
    event: (event, state) => {
      if (event.kind !== 'message' || event.message.kind !== 'vote' || state.role !== 'coordinator') return event;
      const isLast = state.yes.size === state.participants.length - 1 && !state.yes.has(event.from);
      return isLast ? { ...event, message: { kind: 'vote', vote: 'no' } } : event;
    },
  }),
];

function bug(
  id: string,
  what: string,
  mutation: Mutation<TwoPhaseCommit>,
): InjectedBug<TwoPhaseCommit, CommitObserved> {
  return { id, what, inject: (simulation) => ({ ...simulation, core: mutate(twoPhaseCommit, mutation) }) };
}

/** Returns a `send` that does not make messages of this kind wait for their write. */
function sendWithoutWaiting(kind: CommitMessage['kind'], out: Out): Out['send'] {
  return (to, message, after) => (message.kind === kind ? out.send(to, message) : out.send(to, message, after));
}

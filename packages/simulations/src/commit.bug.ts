/** Defects of two-phase commit, by the numbers of the known traps: what explorer and simulator must find. */
import { type CommitMessage, type TwoPhaseCommit, twoPhaseCommit } from '@troupe/commit';
import type { Effects } from '@troupe/protocol';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import type { CommitObserved } from './commit.ts';

type Out = Effects<TwoPhaseCommit>;

export const bugs: readonly InjectedBug<TwoPhaseCommit, CommitObserved>[] = [
  bug('commit-1', 'a coordinator that comes back without a decision does not abort for whoever asks', {
    event: (event, state) =>
      event.kind === 'message' && event.message.kind === 'inquire' && state.phase === 'idle' ? undefined : event,
  }),
  bug('commit-2', 'a vote is sent before it is durable', { out: (out) => ({ send: sendAtOnce('vote', out) }) }),
  bug('commit-3', 'a decision is sent before it is durable', {
    out: (out, { role }) => (role === 'coordinator' ? { send: sendAtOnce('decision', out) } : {}),
  }),
  bug('commit-4', 'a participant that voted yes aborts alone when it has waited long enough', {
    event: (event, state, out) => {
      if (event.kind !== 'timeout' || event.timer !== 'ask' || state.phase !== 'prepared') return event;
      state.phase = 'deciding';
      state.decision = 'abort';
      out.persist('decision', { kind: 'decision', decision: 'abort' });
      return undefined;
    },
  }),
  bug('commit-5', 'whoever began is told the outcome before it is durable', {
    after: (_event, state, out) => {
      if (state.role !== 'coordinator' || state.phase !== 'deciding' || state.decision === undefined) return;
      for (const id of state.waiting.splice(0)) out.reply(id, { kind: 'outcome', decision: state.decision });
    },
  }),
  bug('commit-6', 'whoever votes is told so before it is durable', {
    after: (_event, state, out) => {
      if (state.role !== 'participant' || state.phase !== 'voting' || state.vote === undefined) return;
      out.reply(state.voter, { kind: 'voted', vote: state.vote });
      state.voter = null;
    },
  }),
  bug('commit-7', 'the last yes is taken for a no', {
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

/** Messages of this kind wait for no write. */
function sendAtOnce(kind: CommitMessage['kind'], out: Out): Out['send'] {
  return (to, message, after) => (message.kind === kind ? out.send(to, message) : out.send(to, message, after));
}

/** The two-phase commit core. */
import { assertOption, type Core, sortedIds, type Ticks } from '@troupe/protocol';
import { stepCoordinator } from './coordinator.ts';
import { type CommitDurable, isCommitMessage } from './messages.ts';
import { stepParticipant } from './participant.ts';
import type { CommitOptions, CommitState, Settings, TwoPhaseCommit } from './state.ts';

/** The default timeouts of `CommitOptions`. @units ticks */
export const COMMIT_DEFAULTS = {
  voteTicks: 100 as Ticks,
  askTicks: 50 as Ticks,
  retryTicks: 20 as Ticks,
} as const satisfies Partial<CommitOptions>;

/**
 * Two-phase commit for one transaction. All nodes reach the same outcome, and they commit only if every participant
 * voted yes. For many transactions, use `keyed(twoPhaseCommit, { numbered: true })`.
 *
 * Votes and the decision are durable before they are sent. A coordinator that restarts without a decision can begin
 * again, and aborts if a participant asks first (presumed abort). An in-doubt participant asks the coordinator and the
 * other participants. A participant that has not voted yet then votes no (cooperative termination).
 *
 * The protocol blocks while all reachable nodes are in doubt. A node keeps its decision indefinitely in order to answer
 * inquiries. Nodes may crash and recover from their durable records, and links may lose, duplicate and reorder
 * messages.
 *
 * @paper Gray: Notes on data base operating systems (1978); Bernstein, Hadzilacos, Goodman (1987), §7.4
 */
export const twoPhaseCommit: Core<TwoPhaseCommit> = {
  name: 'two-phase-commit',

  init(options, durable) {
    const { self, nodes, coordinator } = options;
    assertOption(nodes.includes(self), 'options.nodes to include options.self', { self, nodes });
    assertOption(nodes.includes(coordinator), 'options.nodes to include options.coordinator', { coordinator, nodes });
    const { voteTicks, askTicks, retryTicks } = { ...COMMIT_DEFAULTS, ...options };
    for (const ticks of [voteTicks, askTicks, retryTicks])
      assertOption(
        Number.isSafeInteger(ticks) && ticks >= 1,
        'voteTicks, askTicks and retryTicks to be positive integers',
        ticks,
      );
    const participants = sortedIds(nodes).filter((node) => node !== coordinator);
    const settings = { self, coordinator, participants, voteTicks, askTicks, retryTicks };
    return self === coordinator ? asCoordinator(settings, durable) : asParticipant(settings, durable);
  },

  step(state, event, out) {
    if (event.kind === 'message') {
      const { from, message } = event;
      if (!isCommitMessage(message)) return out.ignore('a malformed message');
      if (from !== state.coordinator && !state.participants.includes(from))
        return out.ignore('a message of a stranger');
    }
    if (state.role === 'coordinator') stepCoordinator(state, event, out);
    else stepParticipant(state, event, out);
  },

  fold(durable = { vote: undefined, decision: undefined }, record) {
    if (record.kind === 'vote') durable.vote = record.vote;
    else durable.decision = record.decision;
    return durable;
  },
};

function asCoordinator(settings: Settings, durable: CommitDurable | undefined): CommitState {
  const decision = durable?.decision;
  const phase = decision === undefined ? 'idle' : 'decided';
  return { role: 'coordinator', ...settings, phase, yes: new Set(), waiting: [], decision };
}

function asParticipant(settings: Settings, durable: CommitDurable | undefined): CommitState {
  const vote = durable?.vote;
  const decision = durable?.decision ?? (vote === 'no' ? 'abort' : undefined);
  const phase = decision !== undefined ? 'decided' : vote === 'yes' ? 'prepared' : 'working';
  return { role: 'participant', ...settings, phase, asked: false, vote, voter: null, decision };
}

/** The three-phase commit core. A node writes each new phase, and acts on it when the write is durable. */
import {
  assertOption,
  type Core,
  type Effects,
  type Event,
  type NodeId,
  type RequestId,
  type Shape,
  sortedIds,
  type Ticks,
  ticks,
} from '@troupe/protocol';
import { WAITING_MAX } from '../coordinator.ts';
import {
  type CommitIndication,
  type CommitMessage,
  type CommitReply,
  type CommitRequest,
  type Decision,
  isCommitMessage,
  type Vote,
} from '../messages.ts';
import {
  isTerminationMessage,
  onTerminationMessage,
  onTerminationTimeout,
  precommit,
  type Termination,
  type TerminationMessage,
  terminationOf,
} from './termination.ts';

/** The options of `threePhaseCommit`. */
export interface ThreePhaseOptions {
  /** The id of this node. */
  readonly self: NodeId;
  /** All nodes of the transaction. Every node other than the coordinator is a participant. */
  readonly nodes: readonly NodeId[];
  readonly coordinator: NodeId;
  /** How long a node waits for votes and answers. It must exceed every round trip. @units ticks @default 100 */
  readonly timeoutTicks?: Ticks;
}

/** The phase of a node. The coordinator is never `prepared`. */
export type ThreePhase = 'working' | 'prepared' | 'precommitted' | Decision;

/** A message of three-phase commit. */
export type ThreePhaseMessage = CommitMessage | TerminationMessage | { readonly kind: 'precommit' | 'ack' };

/** The state of one node in three-phase commit. */
export interface ThreePhaseState {
  readonly self: NodeId;
  readonly coordinator: NodeId;
  readonly participants: readonly NodeId[];
  readonly timeoutTicks: Ticks;
  phase: ThreePhase;
  /** The latest phase that is durable. */
  durable: ThreePhase;
  /** Whether the coordinator has asked for votes. */
  isAsked: boolean;
  /** On the coordinator: the participants that have answered in this phase. */
  readonly answered: Set<NodeId>;
  /** On the coordinator: the `begin` requests that wait for the outcome. */
  readonly waiting: RequestId[];
  /** On a participant: the `vote` request that waits for its write. */
  voter: { readonly id: RequestId | null; readonly vote: Vote } | null;
  termination: Termination | null;
}

/** The shape of the `threePhaseCommit` core. */
export type ThreePhaseCommit = Shape<{
  Options: ThreePhaseOptions;
  Durable: ThreePhase;
  State: ThreePhaseState;
  Message: ThreePhaseMessage;
  Timer: 'timeout' | 'retry';
  Token: ThreePhase;
  Record: ThreePhase;
  Request: CommitRequest;
  Reply: CommitReply;
  Indication: CommitIndication;
}>;

type State = ThreePhaseState;
type Out = Effects<ThreePhaseCommit>;

const isDecision = (phase: ThreePhase): phase is Decision => phase === 'commit' || phase === 'abort';

/**
 * Three-phase commit for one transaction, with the requests and indications of `twoPhaseCommit`. The participants
 * decide without the coordinator if it crashes, provided that one of them has not crashed since its vote.
 *
 * It assumes that a running node answers within `timeoutTicks`. A partition or a long pause can make some participants
 * commit and others abort. The coordinator commits only after all participants have acknowledged the precommit, and
 * otherwise adopts their decision.
 *
 * @paper Skeen: Nonblocking commit protocols (SIGMOD 1981); Bernstein, Hadzilacos, Goodman (1987), §7.5
 */
export const threePhaseCommit: Core<ThreePhaseCommit> = {
  name: 'three-phase-commit',
  init({ self, nodes, coordinator, timeoutTicks = ticks(100) }, phase = 'working') {
    assertOption(nodes.includes(self), 'options.nodes to include options.self', { self, nodes });
    assertOption(nodes.includes(coordinator), 'options.nodes to include options.coordinator', { coordinator, nodes });
    assertOption(
      Number.isSafeInteger(timeoutTicks) && timeoutTicks >= 1,
      'timeoutTicks to be a positive integer',
      timeoutTicks,
    );
    const participants = sortedIds(nodes).filter((node) => node !== coordinator);
    const isInDoubt = self !== coordinator && (phase === 'prepared' || phase === 'precommitted');
    const termination = isInDoubt ? terminationOf(self, participants, phase) : null;
    const volatile = { isAsked: false, answered: new Set<NodeId>(), waiting: [], voter: null, termination };
    return { self, coordinator, participants, timeoutTicks, phase, durable: phase, ...volatile };
  },
  step,
  fold: (_durable, phase) => phase,
};

function step(state: State, event: Event<ThreePhaseCommit>, out: Out): void {
  const isCoordinator = state.self === state.coordinator;
  switch (event.kind) {
    case 'start':
      if (isDecision(state.phase)) out.indicate({ kind: 'decided', decision: state.phase });
      else if (state.phase !== 'working') out.setTimer('timeout', ticks(1));
      return;
    case 'request':
      return (isCoordinator ? onBegin : onVoteRequest)(state, event.id, event.request, out);
    case 'message': {
      const { from, message } = event;
      const isMember = from === state.coordinator || state.participants.includes(from);
      if (!isMember || !isMessage(message)) return out.ignore('an invalid message');
      if (message.kind === 'decision') return decide(state, message.decision, out);
      return (isCoordinator ? onParticipantMessage : onMessageToParticipant)(state, from, message, out);
    }
    case 'persisted':
      if (event.token === state.phase && state.durable !== state.phase) onDurable(state, out);
      return;
    case 'persist-failed':
      return out.setTimer('retry', ticks(Math.ceil(state.timeoutTicks / 5)));
    case 'timeout':
      if (event.timer === 'timeout') onTimeout(state, out);
      else if (state.durable !== state.phase) out.persist(state.phase, state.phase);
  }
}

function onBegin(state: State, id: RequestId | null, request: CommitRequest, out: Out): void {
  if (request.kind === 'vote') return out.reply(id, { kind: 'refused', reason: 'vote is for participants' });
  if (isDecision(state.durable)) return out.reply(id, { kind: 'outcome', decision: state.durable });
  if (state.waiting.length === WAITING_MAX)
    return out.reply(id, { kind: 'refused', reason: 'too many wait for the outcome' });
  if (id !== null) state.waiting.push(id);
  if (state.phase !== 'working' || state.isAsked) return;
  if (state.participants.length === 0) return decide(state, 'commit', out);
  state.isAsked = true;
  out.setTimer('timeout', state.timeoutTicks);
  for (const node of state.participants) out.send(node, { kind: 'prepare' });
}

function onVoteRequest(state: State, id: RequestId | null, request: CommitRequest, out: Out): void {
  if (request.kind === 'begin') return out.reply(id, { kind: 'refused', reason: 'begin is for the coordinator' });
  if (state.phase !== 'working')
    return out.reply(id, {
      kind: 'refused',
      reason: isDecision(state.phase) ? 'it is decided already' : 'it has voted already',
    });
  state.voter = { id, vote: request.vote };
  if (request.vote !== 'yes') return decide(state, 'abort', out);
  state.termination = terminationOf(state.self, state.participants);
  become(state, 'prepared', out);
}

function onParticipantMessage(state: State, from: NodeId, message: ThreePhaseMessage, out: Out): void {
  const isVote = message.kind === 'vote' && state.phase === 'working' && state.isAsked;
  if (isVote && message.vote === 'no') return decide(state, 'abort', out);
  if (!isVote && !(message.kind === 'ack' && state.phase === 'precommitted')) return out.ignore('a late answer');
  if (state.answered.add(from).size < state.participants.length) return;
  state.answered.clear();
  become(state, isVote ? 'precommitted' : 'commit', out);
}

function onMessageToParticipant(state: State, from: NodeId, message: ThreePhaseMessage, out: Out): void {
  const { durable, phase, termination } = state;
  switch (message.kind) {
    case 'prepare':
      state.isAsked = true;
      if (phase === 'working') out.indicate({ kind: 'prepare' });
      else if (durable !== 'working') sendVote(state, out);
      return;
    case 'precommit':
      if (phase === 'prepared' && termination !== null && precommit(termination)) become(state, 'precommitted', out);
      return;
    case 'inquire':
    case 'state-request':
    case 'state':
    case 'move':
      if (isDecision(durable)) out.send(from, { kind: 'decision', decision: durable });
      else if (termination === null) decide(state, 'abort', out);
      else if (message.kind !== 'inquire')
        onTerminationMessage(termination, from, message, (to, reply) => out.send(to, reply));
      return;
    default:
      out.ignore('a message for the coordinator');
  }
}

function onTimeout(state: State, out: Out): void {
  const { phase, termination } = state;
  if (isDecision(phase)) return;
  if (phase === 'working') return decide(state, 'abort', out);
  out.setTimer('timeout', state.timeoutTicks);
  if (termination === null) {
    for (const node of state.participants) out.send(node, { kind: 'inquire' });
    return;
  }
  const decision = onTerminationTimeout(termination, (to, message) => out.send(to, message));
  if (decision !== undefined) decide(state, decision, out);
}

function decide(state: State, decision: Decision, out: Out): void {
  if (!isDecision(state.phase)) become(state, decision, out);
}

function become(state: State, phase: ThreePhase, out: Out): void {
  state.phase = phase;
  out.cancelTimer('timeout');
  out.persist(phase, phase);
}

function onDurable(state: State, out: Out): void {
  const { phase, voter, participants, coordinator } = state;
  const isCoordinator = state.self === coordinator;
  const isFirst = state.durable === 'working';
  state.durable = phase;
  state.voter = null;
  if (voter?.vote === 'yes' && phase === 'abort')
    out.reply(voter.id, { kind: 'refused', reason: 'it is decided already' });
  else if (voter !== null) out.reply(voter.id, { kind: 'voted', vote: voter.vote });
  if (!isCoordinator && isFirst && state.isAsked) sendVote(state, out);
  if (isDecision(phase)) {
    if (isCoordinator) for (const node of participants) out.send(node, { kind: 'decision', decision: phase });
    for (const id of state.waiting.splice(0)) out.reply(id, { kind: 'outcome', decision: phase });
    return out.indicate({ kind: 'decided', decision: phase });
  }
  // A participant outwaits the coordinator's own timeout.
  out.setTimer('timeout', ticks((isCoordinator ? 1 : 2) * state.timeoutTicks));
  if (isCoordinator) for (const node of participants) out.send(node, { kind: 'precommit' });
  else if (phase === 'precommitted') out.send(coordinator, { kind: 'ack' });
}

function sendVote({ coordinator, durable }: State, out: Out): void {
  out.send(coordinator, { kind: 'vote', vote: durable === 'abort' ? 'no' : 'yes' });
}

function isMessage(message: ThreePhaseMessage): boolean {
  if (message?.kind === 'precommit' || message?.kind === 'ack') return true;
  return isCommitMessage(message as CommitMessage) || isTerminationMessage(message as TerminationMessage);
}

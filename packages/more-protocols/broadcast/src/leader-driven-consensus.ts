/** Leader-driven consensus. */
import { type Core, type Effects, type NodeId, type Shape, unreachable } from '@troupe/protocol';
import type { ConsensusIndication, ConsensusRequest } from './consensus.ts';
import { type GroupOptions, isSequence, sortedGroup } from './group.ts';
import { EPOCHS_MAX, leaderOf, type StartEpoch } from './leader-based-epoch-change.ts';

/** A message between the nodes that run `leaderDrivenConsensus`. */
export type LeaderDrivenMessage<V> =
  | { readonly kind: 'read'; readonly epoch: number }
  | { readonly kind: 'state'; readonly epoch: number; readonly written: Written<V> | null }
  | { readonly kind: 'write'; readonly epoch: number; readonly value: V }
  | { readonly kind: 'accept'; readonly epoch: number }
  /** Gives a new leader a previously written value, in case it has no proposal of its own. */
  | { readonly kind: 'propose'; readonly value: V }
  | { readonly kind: 'decided'; readonly value: V };

type FromLeader<V> = Extract<LeaderDrivenMessage<V>, { kind: 'read' | 'write' }>;

/** @internal The latest value written and its epoch (`(valts, val)` in the textbook). */
interface Written<V> {
  readonly epoch: number;
  readonly value: V;
}

/** @internal */
interface LeaderDrivenState<V> {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  /** The current epoch (`ets` in the textbook), or -1 until the layer below reports it. */
  epoch: number;
  proposal: { readonly value: V } | null;
  written: Written<V> | null;
  /** This node's progress as the leader of the current epoch. */
  phase: 'idle' | 'reading' | 'writing' | 'done';
  /** Each leader's latest message for an epoch that has not started here yet. */
  readonly early: Map<NodeId, FromLeader<V>>;
  /** The nodes that have replied in the current phase. */
  readonly answered: Set<NodeId>;
  /** The value to write (`tmpval` in the textbook) and its epoch. The node's own proposal has epoch -1. */
  candidate: Written<V> | null;
  decided: boolean;
}

/** The shape of the `leaderDrivenConsensus` core. */
export type LeaderDrivenConsensus<V> = Shape<{
  Options: GroupOptions;
  State: LeaderDrivenState<V>;
  Message: LeaderDrivenMessage<V>;
  Token: 'epoch';
  Request: ConsensusRequest<V>;
  Indication: ConsensusIndication<V>;
  LowerRequest: { readonly kind: 'epoch' };
  LowerReply: StartEpoch;
  LowerIndication: StartEpoch;
}>;

/**
 * Creates a uniform consensus core for one value, equivalent to single-decree Paxos. The leader of an epoch reads from
 * a majority, writes the latest value that it read or else its own proposal, and decides once a majority accepts.
 *
 * Agreement holds in an asynchronous system with any number of crashes. Termination requires a correct majority and a
 * final epoch. The core needs perfect links and an epoch-change layer below it. It persists nothing, so wrap it in
 * `crashStop`. `consensus` returns a complete stack.
 *
 * Differences from the textbook:
 * - Epoch 0 skips the read phase, because nothing can have been written before it.
 * - A leader's message that arrives before its epoch starts is kept until then.
 * - Nodes send their written value to a new leader, which then needs no proposal of its own.
 * - A node forwards the decision when it decides, so a decided instance can be retired.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §5.3.2 and §5.3.3, Algorithms 5.6 and 5.7 (UC1–UC4)
 */
export function leaderDrivenConsensus<V = unknown>(): Core<LeaderDrivenConsensus<V>> {
  return core as unknown as Core<LeaderDrivenConsensus<V>>;
}

type State = LeaderDrivenState<unknown>;
type Message = LeaderDrivenMessage<unknown>;
type Out = Effects<LeaderDrivenConsensus<unknown>>;

const core: Core<LeaderDrivenConsensus<unknown>> = {
  name: 'leader-driven-consensus',
  init: (options) => ({
    self: options.self,
    nodes: sortedGroup(options),
    epoch: -1,
    proposal: null,
    written: null,
    phase: 'idle',
    early: new Map(),
    answered: new Set(),
    candidate: null,
    decided: false,
  }),
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        out.request({ kind: 'epoch' }, 'epoch');
        break;
      case 'replied':
        enterEpoch(state, event.reply.timestamp, out);
        break;
      case 'indication':
        enterEpoch(state, event.indication.timestamp, out);
        break;
      case 'request':
        propose(state, event.request.value, out);
        break;
      case 'message':
        if (!isValid(event.message, event.from, state.nodes)) out.ignore('a malformed message, or a foreign one');
        else onMessage(state, event.from, event.message, out);
        break;
    }
  },
};

function propose(state: State, value: unknown, out: Out): void {
  // Keep only the first proposal.
  state.proposal ??= { value };
  lead(state, out);
}

function onMessage(state: State, from: NodeId, message: Message, out: Out): void {
  switch (message.kind) {
    case 'read':
    case 'write':
      onLead(state, from, message, out);
      break;
    case 'state':
      if (message.epoch === state.epoch && state.phase === 'reading') onState(state, from, message.written, out);
      break;
    case 'accept':
      if (message.epoch === state.epoch && state.phase === 'writing') onAccept(state, from, out);
      break;
    case 'propose':
      propose(state, message.value, out);
      break;
    case 'decided':
      decide(state, from, message.value, out);
      break;
    default:
      unreachable(message);
  }
}

/**
 * Handles a leader's message, but only once its epoch has started here. Otherwise:
 * 1. n2 wrongly trusts itself, announces epoch 1, sends a read and crashes.
 * 2. The read moves n1 out of epoch 0, which n1 leads.
 * 3. The other nodes stay in epoch 0 permanently, without a leader.
 */
function onLead(state: State, from: NodeId, message: FromLeader<unknown>, out: Out): void {
  const { kind, epoch } = message;
  if (epoch > state.epoch) {
    const early = state.early.get(from);
    const isOlder = early !== undefined && (early.epoch > epoch || (early.epoch === epoch && early.kind === 'write'));
    if (!isOlder) state.early.set(from, message);
  } else if (epoch === state.epoch) {
    if (kind === 'write') state.written = { epoch, value: message.value };
    out.send(from, kind === 'write' ? { kind: 'accept', epoch } : { kind: 'state', epoch, written: state.written });
  }
}

/**
 * Starts an epoch and sends any written value to its leader. Otherwise:
 * 1. Only n1, the leader, has a proposal.
 * 2. A majority accepts it. n1 decides and crashes before notifying the others.
 * 3. No remaining node has a proposal, so no leader ever finishes the instance.
 */
function enterEpoch(state: State, epoch: number, out: Out): void {
  if (epoch <= state.epoch) return;
  state.epoch = epoch;
  state.phase = 'idle';
  const leader = leaderOf(epoch, state.nodes);
  if (state.written !== null && !state.decided) out.send(leader, { kind: 'propose', value: state.written.value });
  const early = state.early.get(leader);
  if (early !== undefined && early.epoch <= epoch) {
    state.early.delete(leader);
    onLead(state, leader, early, out);
  }
  lead(state, out);
}

function lead(state: State, out: Out): void {
  const { epoch, proposal, nodes } = state;
  if (epoch < 0 || leaderOf(epoch, nodes) !== state.self || proposal === null) return;
  if (state.phase !== 'idle' || state.decided) return;
  state.candidate = { epoch: -1, value: proposal.value };
  if (epoch === 0) {
    write(state, out);
    return;
  }
  state.phase = 'reading';
  state.answered.clear();
  for (const to of nodes) out.send(to, { kind: 'read', epoch });
}

function onState(state: State, from: NodeId, written: Written<unknown> | null, out: Out): void {
  state.answered.add(from);
  if (written !== null && written.epoch > (state.candidate?.epoch ?? -1)) state.candidate = written;
  if (isMajority(state)) write(state, out);
}

function write(state: State, out: Out): void {
  const { epoch, candidate } = state;
  state.phase = 'writing';
  state.answered.clear();
  for (const to of state.nodes) out.send(to, { kind: 'write', epoch, value: candidate?.value });
}

function onAccept(state: State, from: NodeId, out: Out): void {
  state.answered.add(from);
  if (!isMajority(state)) return;
  state.phase = 'done';
  decide(state, state.self, state.candidate?.value, out);
}

function decide(state: State, from: NodeId, value: unknown, out: Out): void {
  if (state.decided) return;
  state.decided = true;
  // Forward in the same step as the decision, so that all correct nodes learn it if this node stays correct.
  for (const to of state.nodes) if (to !== state.self && to !== from) out.send(to, { kind: 'decided', value });
  out.indicate({ kind: 'decide', value });
}

/** Any two majorities intersect, so a later read sees every value that a majority has written. */
function isMajority({ answered, nodes }: State): boolean {
  return 2 * answered.size > nodes.length;
}

function isValid(message: Message, from: NodeId, nodes: readonly NodeId[]): boolean {
  if (typeof message !== 'object' || message === null || !nodes.includes(from)) return false;
  if (message.kind === 'decided' || message.kind === 'propose') return true;
  const { epoch } = message;
  if (!isSequence(epoch) || epoch >= EPOCHS_MAX) return false;
  switch (message.kind) {
    case 'read':
    case 'write':
      return leaderOf(epoch, nodes) === from;
    case 'accept':
      return true;
    case 'state':
      return message.written === null || (isSequence(message.written?.epoch) && message.written.epoch <= epoch);
    default:
      return false;
  }
}

/** Total-order broadcast by consensus. */
import type { Core, Effects, KeyedReply, KeyedRequest, NodeId, Shape } from '@troupe/protocol';
import type { ConsensusIndication, ConsensusRequest } from './consensus.ts';
import {
  type BroadcastIndication,
  type BroadcastRequest,
  type Envelope,
  type GroupOptions,
  isEnvelope,
  isSequence,
  sortedGroup,
} from './group.ts';
import {
  AHEAD_MAX,
  addSequence,
  createSequenceSet,
  hasSequence,
  isTooFarAhead,
  type SequenceSet,
} from './sequence-set.ts';

/** The maximum number of messages in one proposal. The rest wait for a later round. */
export const BATCH_MAX = 1_024;
/**
 * The maximum number of a node's own broadcasts that can wait to be ordered. Further ones are ignored and counted. They
 * are dropped before they get a sequence number, because a gap in the sequence would never be filled.
 */
export const UNORDERED_MAX = 32_768;

/** The messages that one round of consensus orders. */
export type Batch<M> = readonly Envelope<M>[];

/** @internal */
interface TotalOrderState {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  readonly delivered: Map<NodeId, SequenceSet>;
  unordered: Envelope<unknown>[];
  round: number;
  /** Whether this node has proposed in the current round (`wait` in the textbook). */
  proposed: boolean;
  /** Decisions for later rounds, by round. */
  readonly decisions: Map<number, Batch<unknown>>;
  nextSequence: number;
}

/** The shape of the `totalOrderBroadcast` core. */
export type TotalOrderBroadcast<M> = Shape<{
  Options: GroupOptions;
  State: TotalOrderState;
  Request: BroadcastRequest<M>;
  Indication: BroadcastIndication<M>;
  LowerRequest:
    | { readonly side: 'left'; readonly request: BroadcastRequest<Envelope<M>> }
    | { readonly side: 'right'; readonly request: KeyedRequest<ConsensusRequest<Batch<M>>> };
  LowerReply: KeyedReply<never>;
  LowerIndication:
    | { readonly side: 'left'; readonly indication: BroadcastIndication<Envelope<M>> }
    | {
        readonly side: 'right';
        readonly indication: { readonly key: string; readonly indication: ConsensusIndication<Batch<M>> };
      };
}>;

/**
 * Creates a uniform total-order broadcast layer, in which all nodes deliver the same messages in the same order. In
 * each round, a node proposes the messages that it has received but not delivered, and then delivers the decided batch.
 *
 * Stack it on a reliable broadcast `beside` a keyed uniform consensus, or use `totalOrder`. Decisions contain the
 * messages themselves, so its agreement and fault tolerance are those of the consensus.
 *
 * Unlike in the textbook, a batch holds at most `BATCH_MAX` messages and keeps the proposer's order instead of being
 * sorted. Over FIFO or causal broadcast, the total order is therefore also FIFO or causal.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §6.1, Algorithm 6.1 (TOB1–TOB5)
 */
export function totalOrderBroadcast<M = unknown>(): Core<TotalOrderBroadcast<M>> {
  return core as Core<TotalOrderBroadcast<M>>;
}

type Out = Effects<TotalOrderBroadcast<unknown>>;

const core: Core<TotalOrderBroadcast<unknown>> = {
  name: 'total-order-broadcast',
  init(options) {
    const nodes = sortedGroup(options);
    const delivered = new Map(nodes.map((id) => [id, createSequenceSet()]));
    const decisions = new Map<number, Batch<unknown>>();
    return {
      self: options.self,
      nodes,
      delivered,
      unordered: [],
      round: 0,
      proposed: false,
      decisions,
      nextSequence: 0,
    };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'request': {
        const { message } = event.request;
        const delivered = state.delivered.get(state.self)?.floor ?? 0;
        if (state.nextSequence - delivered >= UNORDERED_MAX) {
          out.ignore('a broadcast beyond those that may wait for a place');
          break;
        }
        const envelope = { origin: state.self, sequence: state.nextSequence++, message };
        out.request({ side: 'left', request: { kind: 'broadcast', message: envelope } });
        break;
      }
      case 'indication':
        if (event.indication.side === 'left') onDeliver(state, event.indication.indication, out);
        else
          onDecide(state, Number(event.indication.indication.key), event.indication.indication.indication.value, out);
        break;
      case 'replied':
        // This layer's requests have no token, so it receives no replies.
        break;
    }
    propose(state, out);
  },
};

function onDeliver(
  state: TotalOrderState,
  { from, message: envelope }: BroadcastIndication<Envelope<unknown>>,
  out: Out,
): void {
  const delivered = isEnvelope(envelope, state.nodes) ? state.delivered.get(envelope.origin) : undefined;
  if (delivered === undefined || envelope.origin !== from || isTooFarAhead(delivered, envelope.sequence)) {
    out.ignore('a malformed message, or one too far ahead');
  } else if (!hasSequence(delivered, envelope.sequence)) {
    state.unordered.push(envelope);
  }
}

function propose(state: TotalOrderState, out: Out): void {
  if (state.proposed || state.unordered.length === 0) return;
  state.proposed = true;
  const value = state.unordered.slice(0, BATCH_MAX);
  out.request({
    side: 'right',
    request: { kind: 'request', key: String(state.round), request: { kind: 'propose', value } },
  });
}

function onDecide(state: TotalOrderState, round: number, batch: Batch<unknown>, out: Out): void {
  if (!isSequence(round) || round < state.round || round - state.round > AHEAD_MAX || !Array.isArray(batch)) {
    out.ignore('a decision that is malformed, or of a round that is over');
    return;
  }
  state.decisions.set(round, batch);
  const first = state.round;
  for (let next = state.decisions.get(first); next !== undefined; next = state.decisions.get(state.round)) {
    state.decisions.delete(state.round++);
    deliverBatch(state, next, out);
  }
  if (state.round === first) return;
  state.proposed = false;
  state.unordered = state.unordered.filter(({ origin, sequence }) => {
    const delivered = state.delivered.get(origin);
    return delivered !== undefined && !hasSequence(delivered, sequence);
  });
  out.request({ side: 'right', request: { kind: 'retire', below: state.round } });
}

function deliverBatch(state: TotalOrderState, batch: Batch<unknown>, out: Out): void {
  for (const envelope of batch) {
    const delivered = isEnvelope(envelope, state.nodes) ? state.delivered.get(envelope.origin) : undefined;
    if (delivered === undefined) out.ignore('a malformed message within a decision');
    // The duplicate check is defensive. A proposer has delivered all earlier rounds, so no message is decided twice.
    else if (addSequence(delivered, envelope.sequence)) {
      out.indicate({ kind: 'deliver', from: envelope.origin, message: envelope.message });
    }
  }
}

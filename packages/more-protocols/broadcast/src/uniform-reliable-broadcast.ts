/** Uniform reliable broadcast. */
import type { Core, Effects, NodeId, Shape } from '@troupe/protocol';
import {
  type BroadcastIndication,
  type BroadcastRequest,
  type Envelope,
  type GroupOptions,
  isEnvelope,
  sortedGroup,
} from './group.ts';
import { addSequence, createSequenceSet, hasSequence, isTooFarAhead, type SequenceSet } from './sequence-set.ts';

/**
 * The maximum number of a node's own broadcasts that can wait for a majority. Further ones are ignored and counted.
 * They are dropped before they get a sequence number, because a gap in the sequence would never be filled.
 */
export const PENDING_MAX = 32_768;

interface Sender {
  readonly delivered: SequenceSet;
  /** The nodes that have relayed each pending message, by sequence number. */
  readonly acknowledgements: Map<number, Set<NodeId>>;
}

/** @internal */
interface UniformState {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  readonly senders: Map<NodeId, Sender>;
  nextSequence: number;
}

/** The shape of the `uniformReliableBroadcast` core. */
export type UniformReliableBroadcast<M> = Shape<{
  Options: GroupOptions;
  State: UniformState;
  Request: BroadcastRequest<M>;
  Indication: BroadcastIndication<M>;
  LowerRequest: BroadcastRequest<Envelope<M>>;
  LowerIndication: BroadcastIndication<Envelope<M>>;
}>;

/**
 * Creates a uniform reliable broadcast layer. If any node delivers a message, even a node that then crashes, all
 * correct nodes do. It works in an asynchronous system without a failure detector, but delivers nothing without a
 * correct majority.
 *
 * Stack it on a best-effort broadcast, or use `uniform`. Unlike in the textbook, a node can have at most `PENDING_MAX`
 * broadcasts pending.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §3.4, Algorithms 3.4 and 3.5 (URB1–URB4)
 */
export function uniformReliableBroadcast<M = unknown>(): Core<UniformReliableBroadcast<M>> {
  return core as Core<UniformReliableBroadcast<M>>;
}

const core: Core<UniformReliableBroadcast<unknown>> = {
  name: 'uniform-reliable-broadcast',
  init(options) {
    const nodes = sortedGroup(options);
    const senders = new Map(nodes.map((id) => [id, { delivered: createSequenceSet(), acknowledgements: new Map() }]));
    return { self: options.self, nodes, senders, nextSequence: 0 };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'request': {
        const { message } = event.request;
        const delivered = state.senders.get(state.self)?.delivered.floor ?? 0;
        if (state.nextSequence - delivered >= PENDING_MAX) {
          out.ignore('a broadcast beyond those that may await their majority');
          break;
        }
        out.request({ kind: 'broadcast', message: { origin: state.self, sequence: state.nextSequence++, message } });
        break;
      }
      case 'indication':
        onRelayed(state, event.indication, out);
        break;
    }
  },
};

/** Handles a message from its origin or from a relay. Either counts as an acknowledgement by the sender. */
function onRelayed(
  state: UniformState,
  { from, message: envelope }: BroadcastIndication<Envelope<unknown>>,
  out: Effects<UniformReliableBroadcast<unknown>>,
): void {
  const sender = isEnvelope(envelope, state.nodes) ? state.senders.get(envelope.origin) : undefined;
  if (sender === undefined || isTooFarAhead(sender.delivered, envelope.sequence)) {
    out.ignore('a malformed envelope, or one too far ahead');
    return;
  }
  const { origin, sequence } = envelope;
  if (hasSequence(sender.delivered, sequence)) return;
  let acknowledged = sender.acknowledgements.get(sequence);
  if (acknowledged === undefined) {
    acknowledged = new Set();
    sender.acknowledgements.set(sequence, acknowledged);
    if (origin !== state.self) out.request({ kind: 'broadcast', message: envelope });
  }
  acknowledged.add(from);
  // A majority includes a correct node, and that node's relay reaches all correct nodes.
  if (2 * acknowledged.size <= state.nodes.length || !addSequence(sender.delivered, sequence)) return;
  sender.acknowledgements.delete(sequence);
  out.indicate({ kind: 'deliver', from: origin, message: envelope.message });
}

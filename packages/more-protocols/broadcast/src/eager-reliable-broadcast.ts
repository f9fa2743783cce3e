/** Eager reliable broadcast. */
import type { Core, NodeId, Shape } from '@troupe/protocol';
import {
  type BroadcastIndication,
  type BroadcastRequest,
  type Envelope,
  type GroupOptions,
  isEnvelope,
  sortedGroup,
} from './group.ts';
import { addSequence, createSequenceSet, isTooFarAhead, type SequenceSet } from './sequence-set.ts';

/** The shape of the `eagerReliableBroadcast` core. */
export type EagerReliableBroadcast<M> = Shape<{
  Options: GroupOptions;
  State: {
    readonly self: NodeId;
    readonly nodes: readonly NodeId[];
    readonly delivered: Map<NodeId, SequenceSet>;
    nextSequence: number;
  };
  Request: BroadcastRequest<M>;
  Indication: BroadcastIndication<M>;
  LowerRequest: BroadcastRequest<Envelope<M>>;
  LowerIndication: BroadcastIndication<Envelope<M>>;
}>;

/**
 * Creates a reliable broadcast layer in which every node relays every message. If one correct node delivers a message,
 * all correct nodes do, even if the sender crashed. It tolerates any number of crash-stop failures in an asynchronous
 * system, needs no failure detector, and sends n² messages per broadcast.
 *
 * Stack it on a best-effort broadcast, or use `reliable`. Unlike the textbook version, it tracks delivered messages as
 * a bounded set of sequence numbers per origin.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §3.3, Algorithm 3.3 (RB1–RB4)
 */
export function eagerReliableBroadcast<M = unknown>(): Core<EagerReliableBroadcast<M>> {
  return core as Core<EagerReliableBroadcast<M>>;
}

const core: Core<EagerReliableBroadcast<unknown>> = {
  name: 'eager-reliable-broadcast',
  init(options) {
    const nodes = sortedGroup(options);
    const delivered = new Map(nodes.map((id) => [id, createSequenceSet()]));
    return { self: options.self, nodes, delivered, nextSequence: 0 };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'request': {
        const { message } = event.request;
        out.request({ kind: 'broadcast', message: { origin: state.self, sequence: state.nextSequence++, message } });
        break;
      }
      case 'indication': {
        const envelope = event.indication.message;
        const delivered = isEnvelope(envelope, state.nodes) ? state.delivered.get(envelope.origin) : undefined;
        if (delivered === undefined || isTooFarAhead(delivered, envelope.sequence)) {
          out.ignore('a malformed envelope, or one too far ahead');
          break;
        }
        if (!addSequence(delivered, envelope.sequence)) break;
        // Relay in the same step as the delivery, so that a correct node that has delivered has also relayed.
        if (envelope.origin !== state.self) out.request({ kind: 'broadcast', message: envelope });
        out.indicate({ kind: 'deliver', from: envelope.origin, message: envelope.message });
        break;
      }
    }
  },
};

/** Total-order broadcast with a fixed sequencer. */
import type { Core, Effects, NodeId, Shape } from '@troupe/protocol';
import {
  type BroadcastIndication,
  type BroadcastRequest,
  type GroupOptions,
  isSequence,
  sortedGroup,
} from './group.ts';
import { AHEAD_MAX } from './sequence-set.ts';

/** A message with the position in the total order that the sequencer assigned to it. */
export interface Placed<M> {
  readonly position: number;
  readonly origin: NodeId;
  readonly message: M;
}

/** @internal */
interface SequencerState {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  /** Messages that arrived before their predecessors, by position. */
  readonly early: Map<number, Placed<unknown>>;
  /** The next position to assign. Only the sequencer uses it. */
  nextPosition: number;
  /** The next position to deliver. */
  nextDelivery: number;
}

/** The shape of the `fixedSequencerBroadcast` core. */
export type FixedSequencerBroadcast<M> = Shape<{
  Options: GroupOptions;
  State: SequencerState;
  /** Sent to the sequencer. */
  Message: { readonly message: M };
  Request: BroadcastRequest<M>;
  Indication: BroadcastIndication<M>;
  LowerRequest: BroadcastRequest<Placed<M>>;
  LowerIndication: BroadcastIndication<Placed<M>>;
}>;

/**
 * Creates a total-order broadcast layer in which the node with the lowest id numbers and broadcasts every message. Over
 * best-effort broadcast, as in `sequenced`, this costs n + 1 messages and two hops. Over FIFO links, the order is also
 * FIFO.
 *
 * There is no failover. The order holds whichever nodes crash, but nothing new is ordered after the sequencer crashes.
 * Agreement on its last messages depends on the layer below. Use `totalOrderBroadcast` if the group must survive that
 * crash.
 *
 * @paper Défago, Schiper, Urbán: Total order broadcast and multicast algorithms, §4.1 (unicast–broadcast variant)
 */
export function fixedSequencerBroadcast<M = unknown>(): Core<FixedSequencerBroadcast<M>> {
  return core as Core<FixedSequencerBroadcast<M>>;
}

type Out = Effects<FixedSequencerBroadcast<unknown>>;

const core: Core<FixedSequencerBroadcast<unknown>> = {
  name: 'fixed-sequencer-broadcast',
  init: (options) => ({
    self: options.self,
    nodes: sortedGroup(options),
    early: new Map(),
    nextPosition: 0,
    nextDelivery: 0,
  }),
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'request':
        out.send(state.nodes[0] as NodeId, { message: event.request.message });
        break;
      case 'message':
        if (typeof event.message !== 'object' || event.message === null || !state.nodes.includes(event.from)) {
          out.ignore('a malformed message, or one from outside the group');
        } else if (state.self !== state.nodes[0]) {
          out.ignore('a message to be placed by another');
        } else {
          const placed = { position: state.nextPosition++, origin: event.from, message: event.message.message };
          out.request({ kind: 'broadcast', message: placed });
        }
        break;
      case 'indication':
        onPlaced(state, event.indication, out);
        break;
    }
  },
};

function onPlaced(state: SequencerState, { from, message }: BroadcastIndication<Placed<unknown>>, out: Out): void {
  const valid = isSequence(message?.position) && state.nodes.includes(message.origin) && from === state.nodes[0];
  if (!valid || message.position - state.nextDelivery > AHEAD_MAX) {
    out.ignore('a place that is malformed, too far ahead, or not the sequencer’s');
    return;
  }
  if (message.position < state.nextDelivery) return;
  state.early.set(message.position, message);
  for (let next = state.early.get(state.nextDelivery); next !== undefined; next = state.early.get(state.nextDelivery)) {
    state.early.delete(state.nextDelivery++);
    out.indicate({ kind: 'deliver', from: next.origin, message: next.message });
  }
}

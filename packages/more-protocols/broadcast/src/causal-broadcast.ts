/** Causal-order broadcast. */
import type { Core, Effects, NodeId, Shape } from '@troupe/protocol';
import {
  type BroadcastIndication,
  type BroadcastRequest,
  type GroupOptions,
  isSequence,
  sortedGroup,
} from './group.ts';
import { AHEAD_MAX } from './sequence-set.ts';

/** A message with its causal dependencies, as `causalBroadcast` passes it to the layer below. */
export interface CausalEnvelope<M> {
  /**
   * Per node, in sorted order, the messages that the sender had delivered. Its own entry counts its earlier broadcasts.
   */
  readonly vector: readonly number[];
  readonly message: M;
}

/** @internal */
interface CausalState {
  readonly nodes: readonly NodeId[];
  readonly rank: number;
  /** The number of messages delivered from each node. */
  readonly delivered: number[];
  /** For each node, the messages that are waiting for their dependencies, by sequence number. */
  readonly waiting: readonly Map<number, CausalEnvelope<unknown>>[];
  nextSequence: number;
}

/** The shape of the `causalBroadcast` core. */
export type CausalBroadcast<M> = Shape<{
  Options: GroupOptions;
  State: CausalState;
  Request: BroadcastRequest<M>;
  Indication: BroadcastIndication<M>;
  LowerRequest: BroadcastRequest<CausalEnvelope<M>>;
  LowerIndication: BroadcastIndication<CausalEnvelope<M>>;
}>;

/**
 * Creates a causal-order broadcast layer. Every node delivers a message only after all messages that may have caused
 * it. Each message carries a vector of the sender's delivery counts, and a receiver waits until it has delivered as
 * many.
 *
 * Stack it on a reliable broadcast, whose agreement guarantee it inherits. `causal` returns a complete stack.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §3.9, Algorithm 3.15 (CRB5)
 */
export function causalBroadcast<M = unknown>(): Core<CausalBroadcast<M>> {
  return core as Core<CausalBroadcast<M>>;
}

const core: Core<CausalBroadcast<unknown>> = {
  name: 'causal-broadcast',
  init(options) {
    const nodes = sortedGroup(options);
    return {
      nodes,
      rank: nodes.indexOf(options.self),
      delivered: nodes.map(() => 0),
      waiting: nodes.map(() => new Map()),
      nextSequence: 0,
    };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'request': {
        const vector = [...state.delivered];
        // A node's own earlier broadcasts are dependencies too, even if it has not delivered them yet.
        vector[state.rank] = state.nextSequence++;
        out.request({ kind: 'broadcast', message: { vector, message: event.request.message } });
        break;
      }
      case 'indication':
        onIndication(state, event.indication, out);
        break;
    }
  },
};

function onIndication(
  state: CausalState,
  { from, message: envelope }: BroadcastIndication<CausalEnvelope<unknown>>,
  out: Effects<CausalBroadcast<unknown>>,
): void {
  const rank = state.nodes.indexOf(from);
  const waiting = state.waiting[rank];
  if (waiting === undefined || !isVector(envelope?.vector, state.nodes.length)) {
    out.ignore('a malformed message, or one from outside the group');
    return;
  }
  const sequence = envelope.vector[rank] ?? 0;
  const next = state.delivered[rank] ?? 0;
  if (sequence - next > AHEAD_MAX) {
    out.ignore('a message too far ahead');
  } else if (sequence >= next) {
    waiting.set(sequence, envelope);
    deliverAllReady(state, out);
  }
}

/** Returns whether all of the message's dependencies have been delivered. */
function isReady({ delivered }: CausalState, { vector }: CausalEnvelope<unknown>): boolean {
  return vector.every((count, index) => count <= (delivered[index] ?? 0));
}

function deliverAllReady(state: CausalState, out: Effects<CausalBroadcast<unknown>>): void {
  const { nodes, delivered, waiting } = state;
  // A delivery can unblock messages from any node, so repeat until a pass delivers nothing.
  for (let found = true; found;) {
    found = false;
    for (const [rank, from] of nodes.entries()) {
      const sequence = delivered[rank] ?? 0;
      // A node's messages depend on its earlier ones, so only its next message can be ready.
      const envelope = waiting[rank]?.get(sequence);
      if (envelope === undefined || !isReady(state, envelope)) continue;
      waiting[rank]?.delete(sequence);
      delivered[rank] = sequence + 1;
      out.indicate({ kind: 'deliver', from, message: envelope.message });
      found = true;
    }
  }
}

function isVector(vector: unknown, length: number): boolean {
  return Array.isArray(vector) && vector.length === length && vector.every(isSequence);
}

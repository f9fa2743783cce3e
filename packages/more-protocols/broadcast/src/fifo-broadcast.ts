/** FIFO-order broadcast. */
import type { Core, NodeId, Shape } from '@troupe/protocol';
import {
  type BroadcastIndication,
  type BroadcastRequest,
  type GroupOptions,
  isSequence,
  sortedGroup,
} from './group.ts';
import { AHEAD_MAX } from './sequence-set.ts';

/** A message with its sender's sequence number, as `fifoBroadcast` passes it to the layer below. */
export interface FifoEnvelope<M> {
  readonly sequence: number;
  readonly message: M;
}

/** @internal */
interface Sender {
  next: number;
  readonly early: Map<number, unknown>;
}

/** The shape of the `fifoBroadcast` core. */
export type FifoBroadcast<M> = Shape<{
  Options: GroupOptions;
  State: { readonly senders: Map<NodeId, Sender>; nextSequence: number };
  Request: BroadcastRequest<M>;
  Indication: BroadcastIndication<M>;
  LowerRequest: BroadcastRequest<FifoEnvelope<M>>;
  LowerIndication: BroadcastIndication<FifoEnvelope<M>>;
}>;

/**
 * Creates a FIFO-order broadcast layer. Every node delivers a sender's messages in the order in which they were
 * broadcast, without gaps.
 *
 * Stack it on a reliable or uniform broadcast, whose agreement guarantee it inherits. `fifo` returns a complete stack.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §3.9, Algorithm 3.12 (FRB5)
 */
export function fifoBroadcast<M = unknown>(): Core<FifoBroadcast<M>> {
  return core as Core<FifoBroadcast<M>>;
}

const core: Core<FifoBroadcast<unknown>> = {
  name: 'fifo-broadcast',
  init: (options) => ({
    senders: new Map(sortedGroup(options).map((id) => [id, { next: 0, early: new Map() }])),
    nextSequence: 0,
  }),
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'request': {
        const { message } = event.request;
        out.request({ kind: 'broadcast', message: { sequence: state.nextSequence++, message } });
        break;
      }
      case 'indication': {
        const { from, message: envelope } = event.indication;
        const sender = state.senders.get(from);
        if (sender === undefined || !isSequence(envelope?.sequence) || envelope.sequence - sender.next > AHEAD_MAX) {
          out.ignore('a malformed message, or one too far ahead');
          break;
        }
        if (envelope.sequence < sender.next) break;
        sender.early.set(envelope.sequence, envelope.message);
        while (sender.early.has(sender.next)) {
          const message = sender.early.get(sender.next);
          sender.early.delete(sender.next++);
          out.indicate({ kind: 'deliver', from, message });
        }
        break;
      }
    }
  },
};

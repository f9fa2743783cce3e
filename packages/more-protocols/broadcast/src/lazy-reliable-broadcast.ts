/** Lazy reliable broadcast. */
import type { Core, Effects, NodeId, Shape } from '@troupe/protocol';
import type { CrashIndication } from './failure-detector.ts';
import {
  type BroadcastIndication,
  type BroadcastRequest,
  type Envelope,
  type GroupOptions,
  isEnvelope,
  sortedGroup,
} from './group.ts';
import { addSequence, createSequenceSet, isTooFarAhead, type SequenceSet } from './sequence-set.ts';

/** The number of each sender's latest messages that `lazyReliableBroadcast` keeps, to relay if that sender crashes. */
const RETAINED_MAX = 4_096;

interface Sender {
  crashed: boolean;
  readonly delivered: SequenceSet;
  readonly retained: Envelope<unknown>[];
}

/** @internal */
interface LazyState {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  readonly senders: Map<NodeId, Sender>;
  nextSequence: number;
}

/** The shape of the `lazyReliableBroadcast` core. */
export type LazyReliableBroadcast<M> = Shape<{
  Options: GroupOptions;
  State: LazyState;
  Request: BroadcastRequest<M>;
  Indication: BroadcastIndication<M>;
  LowerRequest: { readonly side: 'left'; readonly request: BroadcastRequest<Envelope<M>> };
  LowerIndication:
    | { readonly side: 'left'; readonly indication: BroadcastIndication<Envelope<M>> }
    | { readonly side: 'right'; readonly indication: CrashIndication };
}>;

/**
 * Creates a reliable broadcast layer that relays a message only after its sender has crashed. Without crashes, it sends
 * n messages per broadcast.
 *
 * Stack it on `beside(bestEffortBroadcast(), perfectFailureDetector)`. Like that detector, it requires a synchronous
 * system. Unlike the textbook version, it keeps only each sender's latest `RETAINED_MAX` messages, and guarantees
 * agreement after a crash only for those.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §3.3, Algorithm 3.2 (RB1–RB4)
 */
export function lazyReliableBroadcast<M = unknown>(): Core<LazyReliableBroadcast<M>> {
  return core as Core<LazyReliableBroadcast<M>>;
}

const core: Core<LazyReliableBroadcast<unknown>> = {
  name: 'lazy-reliable-broadcast',
  init(options) {
    const nodes = sortedGroup(options);
    const senders = new Map(
      nodes.map((id) => [id, { crashed: false, delivered: createSequenceSet(), retained: [] } satisfies Sender]),
    );
    return { self: options.self, nodes, senders, nextSequence: 0 };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'request': {
        const { message } = event.request;
        relay({ origin: state.self, sequence: state.nextSequence++, message }, out);
        break;
      }
      case 'indication':
        if (event.indication.side === 'left') onDeliver(state, event.indication.indication.message, out);
        else onCrash(state, event.indication.indication.node, out);
        break;
    }
  },
};

function onDeliver(state: LazyState, envelope: Envelope<unknown>, out: Effects<LazyReliableBroadcast<unknown>>): void {
  const sender = isEnvelope(envelope, state.nodes) ? state.senders.get(envelope.origin) : undefined;
  if (sender === undefined || isTooFarAhead(sender.delivered, envelope.sequence)) {
    out.ignore('a malformed envelope, or one too far ahead');
    return;
  }
  if (!addSequence(sender.delivered, envelope.sequence)) return;
  out.indicate({ kind: 'deliver', from: envelope.origin, message: envelope.message });
  if (sender.crashed) {
    relay(envelope, out);
  } else {
    sender.retained.push(envelope);
    if (sender.retained.length > RETAINED_MAX) sender.retained.shift();
  }
}

function onCrash(state: LazyState, node: NodeId, out: Effects<LazyReliableBroadcast<unknown>>): void {
  const sender = state.senders.get(node);
  if (sender === undefined) return;
  sender.crashed = true;
  for (const envelope of sender.retained.splice(0)) relay(envelope, out);
}

function relay(envelope: Envelope<unknown>, out: Effects<LazyReliableBroadcast<unknown>>): void {
  out.request({ side: 'left', request: { kind: 'broadcast', message: envelope } });
}

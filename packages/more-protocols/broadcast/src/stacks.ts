/**
 * Complete protocol stacks for lossless links, such as those between threads. On a lossy network, add a perfect link:
 * `linked(causal<M>(), perfectLink({ crashStop: true }))`. Each stack is crash-stop, so a restarted node takes no part.
 */
import { beside, crashStop, keyed, stack as stackCopying, unkeyed } from '@troupe/protocol';
import { needsNoCopies } from '@troupe/protocol/internal';
import { bestEffortBroadcast } from './best-effort-broadcast.ts';
import { type CausalEnvelope, causalBroadcast } from './causal-broadcast.ts';
import { eagerReliableBroadcast } from './eager-reliable-broadcast.ts';
import { eventualLeaderDetector } from './eventual-leader-detector.ts';
import { eventuallyPerfectFailureDetector } from './eventually-perfect-failure-detector.ts';
import { type FifoEnvelope, fifoBroadcast } from './fifo-broadcast.ts';
import { fixedSequencerBroadcast, type Placed } from './fixed-sequencer-broadcast.ts';
import type { Envelope } from './group.ts';
import { leaderBasedEpochChange } from './leader-based-epoch-change.ts';
import { leaderDrivenConsensus } from './leader-driven-consensus.ts';
import { type Batch, totalOrderBroadcast } from './total-order-broadcast.ts';
import { uniformReliableBroadcast } from './uniform-reliable-broadcast.ts';

const stack: typeof stackCopying = (upper, lower) => stackCopying(needsNoCopies(upper), needsNoCopies(lower));
const reliableLayers = <M>() => stack(eagerReliableBroadcast<M>(), bestEffortBroadcast<Envelope<M>>());
const leaderLayers = stack(eventualLeaderDetector, eventuallyPerfectFailureDetector);
const consensusLayers = <V>() =>
  stack(keyed(leaderDrivenConsensus<V>(), { numbered: true }), unkeyed(stack(leaderBasedEpochChange, leaderLayers)));

/**
 * Creates a reliable broadcast stack. All correct nodes deliver the same messages, in any order.
 *
 * Like the other ready-made stacks, it needs lossless links and excludes restarted nodes. Add a `perfectLink` on a
 * lossy network. For members that restart, use `durableReliable`.
 *
 * @example
 * const overThreads = reliable<string>();
 * const overLossyNetwork = linked(reliable<string>(), perfectLink({ crashStop: true }));
 */
export const reliable = <M>() => crashStop(reliableLayers<M>());

/**
 * Creates a uniform reliable broadcast stack. If any node delivers a message, all correct nodes do. Needs a correct
 * majority.
 */
export const uniform = <M>() => crashStop(stack(uniformReliableBroadcast<M>(), bestEffortBroadcast<Envelope<M>>()));

/** Creates a reliable broadcast stack that delivers each sender's messages in order. */
export const fifo = <M>() => crashStop(stack(fifoBroadcast<M>(), reliableLayers<FifoEnvelope<M>>()));

/** Creates a reliable broadcast stack that delivers each message after all messages that may have caused it. */
export const causal = <M>() => crashStop(stack(causalBroadcast<M>(), reliableLayers<CausalEnvelope<M>>()));

/** Creates a cheap total-order broadcast stack with a fixed sequencer. It has no failover if the sequencer crashes. */
export const sequenced = <M>() => crashStop(stack(fixedSequencerBroadcast<M>(), bestEffortBroadcast<Placed<M>>()));

/** Creates a uniform total-order broadcast stack. It makes progress while a majority of nodes is correct. */
export const totalOrder = <M>() =>
  crashStop(stack(totalOrderBroadcast<M>(), beside(reliableLayers<Envelope<M>>(), consensusLayers<Batch<M>>())));

/** Creates a stack with one consensus instance per numbered key. The instances share a leader, and can be retired. */
export const consensus = <V>() => crashStop(consensusLayers<V>());

/** Creates a leader election stack. Eventually, all correct nodes trust the same correct node. */
export const leadership = () => crashStop(leaderLayers);

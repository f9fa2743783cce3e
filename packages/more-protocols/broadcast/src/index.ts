export { type BestEffortBroadcast, bestEffortBroadcast } from './best-effort-broadcast.ts';
export { type CausalBroadcast, type CausalEnvelope, causalBroadcast } from './causal-broadcast.ts';
export type { ConsensusIndication, ConsensusRequest } from './consensus.ts';
export type {
  BroadcastRejection,
  DurableBroadcastIndication,
  DurableBroadcastOptions,
  DurableBroadcastReply,
  DurableBroadcastRequest,
  DurableDelivery,
} from './durable/interface.ts';
export { durableCausal, durableFifo, durableReliable, type LoggedBroadcast } from './durable/logged-broadcast.ts';
export {
  type DurableLeadership,
  type DurableLeadershipOptions,
  durableLeadership,
} from './durable/lowest-epoch-leader.ts';
export { type DurableTotalOrder, type DurableTotalOrderOptions, durableTotalOrder } from './durable/raft-broadcast.ts';
export { type EagerReliableBroadcast, eagerReliableBroadcast } from './eager-reliable-broadcast.ts';
export { type EventualLeaderDetector, eventualLeaderDetector } from './eventual-leader-detector.ts';
export {
  type EventuallyPerfectFailureDetector,
  type EventuallyPerfectOptions,
  eventuallyPerfectFailureDetector,
} from './eventually-perfect-failure-detector.ts';
export type { CrashIndication, HeartbeatMessage, SuspicionIndication, TrustIndication } from './failure-detector.ts';
export { type FifoBroadcast, type FifoEnvelope, fifoBroadcast } from './fifo-broadcast.ts';
export { type FixedSequencerBroadcast, fixedSequencerBroadcast, type Placed } from './fixed-sequencer-broadcast.ts';
export type { BroadcastIndication, BroadcastRequest, Envelope, GroupOptions } from './group.ts';
export { type LazyReliableBroadcast, lazyReliableBroadcast } from './lazy-reliable-broadcast.ts';
export {
  type EpochChangeMessage,
  type LeaderBasedEpochChange,
  leaderBasedEpochChange,
  type StartEpoch,
} from './leader-based-epoch-change.ts';
export {
  type LeaderDrivenConsensus,
  type LeaderDrivenMessage,
  leaderDrivenConsensus,
} from './leader-driven-consensus.ts';
export {
  type PerfectFailureDetector,
  type PerfectFailureDetectorOptions,
  perfectFailureDetector,
} from './perfect-failure-detector.ts';
export {
  type PerfectLink,
  type PerfectLinkMessage,
  type PerfectLinkModel,
  type PerfectLinkOptions,
  perfectLink,
  UNACKNOWLEDGED_MAX,
} from './perfect-link.ts';
export { AHEAD_MAX } from './sequence-set.ts';
export { causal, consensus, fifo, leadership, reliable, sequenced, totalOrder, uniform } from './stacks.ts';
export {
  type TokenRing,
  type TokenRingOptions,
  type TokenRingReply,
  type TokenRingRequest,
  tokenRing,
} from './token-ring.ts';
export {
  BATCH_MAX,
  type Batch,
  type TotalOrderBroadcast,
  totalOrderBroadcast,
} from './total-order-broadcast.ts';
export {
  type UniformReliableBroadcast,
  uniformReliableBroadcast,
} from './uniform-reliable-broadcast.ts';

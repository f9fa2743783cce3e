/** Leader-based epoch change. */
import type { Core, Effects, NodeId, Shape } from '@troupe/protocol';
import type { TrustIndication } from './failure-detector.ts';
import { type GroupOptions, isSequence, sortedGroup } from './group.ts';

/** The exclusive upper bound on epoch timestamps. A message with a timestamp at or above it is ignored. */
export const EPOCHS_MAX = 2 ** 48;
/**
 * How far a peer's timestamp can exceed this node's latest one before it is ignored. This keeps one bad timestamp from
 * using up the range below `EPOCHS_MAX`, after which no leader could start an epoch.
 */
export const EPOCHS_AHEAD_MAX = 2 ** 32;

/** Reports that an epoch has started, with its timestamp and its leader. */
export interface StartEpoch {
  readonly kind: 'start-epoch';
  readonly timestamp: number;
  readonly leader: NodeId;
}

/** A message between the nodes that run `leaderBasedEpochChange`. */
export type EpochChangeMessage =
  | { readonly kind: 'new-epoch'; readonly timestamp: number }
  /** Tells a leader that it must announce an epoch later than the sender's current one. */
  | { readonly kind: 'nack'; readonly timestamp: number };

/** @internal */
interface EpochState {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  trusted: NodeId;
  /** The timestamp of the latest epoch started here (`lastts` in the textbook). */
  lastTimestamp: number;
  /** The latest timestamp that this node announced (`ts` in the textbook). */
  timestamp: number;
  /** The last timestamp that each node announced. */
  readonly announced: Map<NodeId, number>;
}

/** The shape of the `leaderBasedEpochChange` core. */
export type LeaderBasedEpochChange = Shape<{
  Options: GroupOptions;
  State: EpochState;
  Message: EpochChangeMessage;
  /** Asks for the current epoch. A consensus instance created after the epoch started needs this. */
  Request: { readonly kind: 'epoch' };
  Reply: StartEpoch;
  Indication: StartEpoch;
  LowerIndication: TrustIndication;
}>;

type Out = Effects<LeaderBasedEpochChange>;

/**
 * Starts a sequence of epochs with increasing timestamps. All nodes agree on the leader of each epoch. Eventually,
 * every correct node starts the same final epoch, whose leader is correct. It requires perfect links, and must be
 * stacked on an eventual leader detector.
 *
 * Differences from the textbook:
 * - The timestamp modulo the group size determines the leader. Epoch 0 belongs to the first node and needs no messages.
 * - An epoch announced by a node that is not trusted yet is kept until that node is trusted.
 * - A nack carries the timestamp to exceed, so a new leader needs only one more attempt.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §5.3.1, Algorithm 5.5 (EC1–EC3)
 */
export const leaderBasedEpochChange: Core<LeaderBasedEpochChange> = {
  name: 'leader-based-epoch-change',
  init(options) {
    const nodes = sortedGroup(options);
    const trusted = nodes[0] as NodeId;
    return { self: options.self, nodes, trusted, lastTimestamp: 0, timestamp: 0, announced: new Map([[trusted, 0]]) };
  },
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'request':
        out.reply(event.id, startEpoch(state));
        break;
      case 'indication':
        onTrust(state, event.indication.leader, out);
        break;
      case 'message': {
        const timestamp = event.message?.timestamp;
        if (!state.nodes.includes(event.from) || !isSequence(timestamp) || isTooFar(state, timestamp)) {
          out.ignore('a malformed message, or one from outside the group');
        } else if (event.message.kind === 'new-epoch' && leaderOf(timestamp, state.nodes) === event.from) {
          state.announced.set(event.from, Math.max(timestamp, state.announced.get(event.from) ?? 0));
          if (event.from === state.trusted) follow(state, out);
        } else if (event.message.kind === 'nack') {
          if (state.trusted === state.self && timestamp > state.timestamp) announce(state, timestamp, out);
        } else {
          out.ignore('a message of an unknown kind, or an epoch of another leader');
        }
        break;
      }
    }
  },
};

function isTooFar({ lastTimestamp, timestamp: own }: EpochState, timestamp: number): boolean {
  return timestamp >= EPOCHS_MAX || timestamp - Math.max(lastTimestamp, own) > EPOCHS_AHEAD_MAX;
}

/** Returns the leader of the epoch with this timestamp. */
export function leaderOf(timestamp: number, nodes: readonly NodeId[]): NodeId {
  return nodes[timestamp % nodes.length] as NodeId;
}

function onTrust(state: EpochState, leader: NodeId, out: Out): void {
  if (!state.nodes.includes(leader)) {
    out.ignore('a leader from outside the group');
    return;
  }
  // The first node is trusted from the start, in epoch 0.
  if (leader === state.trusted) return;
  state.trusted = leader;
  // Always announce a new epoch. A nack for the last one may have been ignored while this node trusted another.
  if (leader === state.self) announce(state, state.lastTimestamp, out);
  else follow(state, out);
}

/** Announces this node's next timestamp that is greater than `floor` and than every one it has announced or started. */
function announce(state: EpochState, floor: number, out: Out): void {
  const { self, nodes } = state;
  const above = Math.max(floor, state.timestamp, state.lastTimestamp) + 1;
  const rank = nodes.indexOf(self);
  state.timestamp = above + ((rank - (above % nodes.length) + nodes.length) % nodes.length);
  for (const to of nodes) out.send(to, { kind: 'new-epoch', timestamp: state.timestamp });
}

/** Starts the trusted leader's latest epoch, or sends it a nack if that epoch is too old. */
function follow(state: EpochState, out: Out): void {
  const { trusted, lastTimestamp, nodes } = state;
  const newest = state.announced.get(trusted) ?? 0;
  if (newest > lastTimestamp) {
    state.lastTimestamp = newest;
    out.indicate(startEpoch(state));
  } else if (leaderOf(lastTimestamp, nodes) !== trusted) {
    out.send(trusted, { kind: 'nack', timestamp: lastTimestamp });
  }
}

function startEpoch({ lastTimestamp, nodes }: EpochState): StartEpoch {
  return { kind: 'start-epoch', timestamp: lastTimestamp, leader: leaderOf(lastTimestamp, nodes) };
}

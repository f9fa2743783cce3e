/** The eventual leader detector (Ω). */
import type { Core, Effects, NodeId, Shape } from '@troupe/protocol';
import type { SuspicionIndication, TrustIndication } from './failure-detector.ts';
import { type GroupOptions, sortedGroup } from './group.ts';

/** @internal */
interface LeaderState {
  readonly nodes: readonly NodeId[];
  readonly suspected: Set<NodeId>;
  leader: NodeId | null;
}

/** The shape of the `eventualLeaderDetector` core. */
export type EventualLeaderDetector = Shape<{
  Options: GroupOptions;
  State: LeaderState;
  Indication: TrustIndication;
  LowerIndication: SuspicionIndication;
}>;

/**
 * An eventual leader detector (Ω). Eventually, all correct nodes trust the same correct node. Until then, they may
 * trust different or crashed nodes.
 *
 * Stack it on an eventually perfect failure detector, or use `leadership`. The leader is the unsuspected node with the
 * lowest id, whereas the textbook picks the highest rank. A node never suspects itself, so it always has a leader.
 *
 * @paper Cachin, Guerraoui, Rodrigues, §2.6.5, Algorithm 2.8 (ELD1–ELD2)
 */
export const eventualLeaderDetector: Core<EventualLeaderDetector> = {
  name: 'eventual-leader-detector',
  init: (options) => ({ nodes: sortedGroup(options), suspected: new Set(), leader: null }),
  step(state, event, out) {
    switch (event.kind) {
      case 'start':
        break;
      case 'indication':
        if (event.indication.kind === 'suspect') state.suspected.add(event.indication.node);
        else state.suspected.delete(event.indication.node);
        break;
    }
    trustFirst(state, out);
  },
};

function trustFirst(state: LeaderState, out: Effects<EventualLeaderDetector>): void {
  const leader = state.nodes.find((id) => !state.suspected.has(id));
  if (leader === undefined || leader === state.leader) return;
  state.leader = leader;
  out.indicate({ kind: 'trust', leader });
}

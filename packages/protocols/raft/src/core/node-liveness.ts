/**
 * Failure detection for quiescent groups. Nodes that share such a group exchange one heartbeat per period, whatever the
 * number of groups. If a node stays unresponsive, the groups that depend on it are woken, so they fail over about as
 * quickly as groups that never quiesce.
 *
 * Silence is counted in periods of this node's own timer, not in elapsed time. A node that was stalled itself therefore
 * does not suspect the others.
 */
import type { Keyed, NodeId, Ticks } from '@troupe/protocol';
import { RAFT_DEFAULTS, type RaftOptions } from './options.ts';
import type { Raft } from './state.ts';

/** @internal For each watched node, the number of periods that have ended since its last message. */
export type MissedPeriods = Map<NodeId, number>;

const PERIODS_PER_TIMEOUT = 4;
/** Two periods can end between two punctual heartbeats. */
const MISSED_MIN = 3;

/** Returns the interval between a node's heartbeats. */
export function periodOf({
  heartbeatTicks = RAFT_DEFAULTS.heartbeatTicks,
  electionTimeoutTicks = RAFT_DEFAULTS.electionTimeoutTicks,
}: RaftOptions): Ticks {
  return Math.max(heartbeatTicks, Math.floor(electionTimeoutTicks / PERIODS_PER_TIMEOUT)) as Ticks;
}

/** Ends a period. Returns the nodes that have become unresponsive, and stops watching them. */
export function endPeriod(missed: MissedPeriods, options: RaftOptions): { nodes: NodeId[]; silentTicks: Ticks } {
  const { electionTimeoutTicks = RAFT_DEFAULTS.electionTimeoutTicks } = options;
  const period = periodOf(options);
  const limit = Math.max(MISSED_MIN, Math.floor(electionTimeoutTicks / period));
  const nodes: NodeId[] = [];
  for (const [node, count] of missed) {
    if (count + 1 < limit) missed.set(node, count + 1);
    else nodes.push(node);
  }
  for (const node of nodes) missed.delete(node);
  return { nodes, silentTicks: ((limit - 1) * period) as Ticks };
}

/** Returns the keys of the quiescent groups that follow one of the nodes, or lead one of them. */
export function dependentOn(nodes: readonly NodeId[], { instances }: Keyed<Raft>['State']): string[] {
  const keys: string[] = [];
  for (const [key, { state }] of instances) {
    const { volatile, leadership } = state;
    if (volatile.isQuiescent !== true) continue;
    const needed = leadership === null ? [volatile.leader] : leadership.peers.map(({ node }) => node);
    if (nodes.some((node) => needed.includes(node))) keys.push(key);
  }
  return keys.sort();
}

/** The directed graph of channels between nodes, as seen from one node. */
import { assertOption, type NodeId, sortedIds } from '@troupe/protocol';

/** A one-way channel from one node to another node, or to itself. */
export interface ChannelEnds {
  readonly from: NodeId;
  readonly to: NodeId;
}

/** @internal */
export interface Topology {
  /** All nodes, sorted by id. */
  readonly nodes: readonly NodeId[];
  /** The nodes that have a channel to this node. This can include the node itself. */
  readonly inbound: readonly NodeId[];
  readonly outbound: readonly NodeId[];
  /** The nodes that have no channel path from this node, and that its markers therefore never reach. */
  readonly unreachable: readonly NodeId[];
}

/**
 * Computes the topology from the point of view of `self`.
 *
 * @param channels All channels. If `undefined`, each node has a channel to every node, including itself.
 * @throws TROUPE_CORE_OPTIONS if `self` or the end of a channel is not in `nodes`.
 */
export function topologyOf(
  self: NodeId,
  nodes: readonly NodeId[],
  channels: readonly ChannelEnds[] | undefined,
): Topology {
  const all = sortedIds(nodes);
  assertOption(all.includes(self), 'options.nodes to include options.self', { self, nodes });
  if (channels === undefined) return { nodes: all, inbound: all, outbound: all, unreachable: [] };
  for (const { from, to } of channels)
    assertOption(all.includes(from) && all.includes(to), 'options.channels between options.nodes', { from, to });
  const inbound = sortedIds(channels.filter(({ to }) => to === self).map(({ from }) => from));
  const outbound = sortedIds(channels.filter(({ from }) => from === self).map(({ to }) => to));
  const reached = reachableFrom(self, channels);
  return { nodes: all, inbound, outbound, unreachable: all.filter((node) => !reached.has(node)) };
}

function reachableFrom(start: NodeId, channels: readonly ChannelEnds[]): ReadonlySet<NodeId> {
  const reached = new Set([start]);
  // Iterating over a Set also visits the members added during the loop.
  for (const node of reached) for (const { from, to } of channels) if (from === node) reached.add(to);
  return reached;
}

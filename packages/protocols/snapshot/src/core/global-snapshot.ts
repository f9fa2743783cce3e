/** The data types of a global snapshot. They are plain data, so a snapshot can be encoded, inspected and restored. */
import { assertOption, type NodeId, type Ticks } from '@troupe/protocol';

/** The version of the `GlobalSnapshot` structure. It increases whenever that structure changes. */
export const SNAPSHOT_VERSION = 2;

/** A consistent snapshot of all nodes that run a core, including the messages in flight between them. */
export interface GlobalSnapshot<State = unknown, Message = unknown> {
  readonly version: typeof SNAPSHOT_VERSION;
  /** Identifies the snapshot. It starts with the initiator's node id. */
  readonly id: string;
  /** The core's name. Only a core with the same name can restore the snapshot. */
  readonly core: string;
  /** The node that requested the snapshot. */
  readonly initiator: NodeId;
  /** One part per node, sorted by node id. */
  readonly parts: readonly LocalSnapshot<State, Message>[];
}

/** One node's part of a snapshot: its state at one instant, and the messages that were in flight to it. */
export interface LocalSnapshot<State = unknown, Message = unknown> {
  readonly node: NodeId;
  readonly core: CoreSnapshot<State, Message>;
  /** The recorded inbound channels, sorted by sender. */
  readonly channels: readonly ChannelSnapshot<Message>[];
}

/** The state of one node's core, together with its pending effects. */
export interface CoreSnapshot<State, Message> {
  /** The core's in-memory state. */
  readonly state: State;
  /** The active timers, each with its remaining time. */
  readonly timers: readonly { readonly timer: unknown; readonly left: Ticks }[];
  /** The fold of the durable records, or `undefined` if there were none. */
  readonly durable: unknown;
  /** The persists in flight, oldest first. */
  readonly persists: readonly { readonly token: unknown; readonly record: unknown }[];
  /** The labels of persists that failed and were not retried. Sends that depend on them are dropped. */
  readonly failed: readonly (string | number)[];
  /** The sends that were waiting for a persist. They count as local state, because they had not left the node. */
  readonly held: readonly { readonly to: NodeId; readonly message: Message; readonly after: unknown }[];
}

/** The messages in flight on one channel: sent before the sender's snapshot, and received after the receiver's. */
export interface ChannelSnapshot<Message> {
  readonly from: NodeId;
  /** The messages in order of arrival. */
  readonly messages: readonly Message[];
}

/** Returns every message that was in flight in the snapshot, with its sender and receiver. */
export function messagesInFlight<Message>(
  snapshot: GlobalSnapshot<unknown, Message>,
): { readonly from: NodeId; readonly to: NodeId; readonly message: Message }[] {
  return snapshot.parts.flatMap(({ node, channels }) =>
    channels.flatMap(({ from, messages }) => messages.map((message) => ({ from, to: node, message }))),
  );
}

/**
 * Returns whether a cut is consistent, meaning that no node has seen an event that its origin had not yet recorded.
 *
 * @param stamps Each node's vector timestamp at the cut. With `withSnapshots(withClock(core, vectorClock))`, it is the
 * `state.stamp` of each part's core. For an actor system with a vector clock, it is the `stamp` of each of the
 * snapshot's `nodes`.
 * @paper Mattern: Virtual time and global states of distributed systems (1989), theorem 6
 * @throws TROUPE_CORE_OPTIONS if a timestamp is not a vector.
 */
export function isConsistentCut(stamps: ReadonlyMap<string, unknown>): boolean {
  const vectors = new Map([...stamps].map(([node, stamp]) => [node, vectorOf(node, stamp)]));
  for (const [node, own] of vectors)
    for (const other of vectors.values()) if ((other.get(node) ?? 0) > (own.get(node) ?? 0)) return false;
  return true;
}

function vectorOf(node: string, stamp: unknown): ReadonlyMap<string, number> {
  const isVector = stamp instanceof Map && [...stamp.values()].every((count) => typeof count === 'number');
  assertOption(isVector, `the stamp of a vector clock for ${node}`, stamp);
  return stamp as ReadonlyMap<string, number>;
}

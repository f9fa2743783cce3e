/** The group options and the broadcast interface that all layers share, which makes them interchangeable. */
import { assertOption, type NodeId, sortedIds } from '@troupe/protocol';

/** The membership of the group, which is fixed while the protocol runs. */
export interface GroupOptions {
  /** The id of this node. */
  readonly self: NodeId;
  /** All nodes in the group, including this one. */
  readonly nodes: readonly NodeId[];
}

/** Asks a broadcast layer to send a message to the whole group, including this node. */
export interface BroadcastRequest<M> {
  readonly kind: 'broadcast';
  readonly message: M;
}

/** Reports that a broadcast layer has delivered a message. */
export interface BroadcastIndication<M> {
  readonly kind: 'deliver';
  /** The node that broadcast the message, even if another node relayed it. */
  readonly from: NodeId;
  readonly message: M;
}

/** A message identified by its origin and by the origin's sequence number, which starts at 0. */
export interface Envelope<M> {
  readonly origin: NodeId;
  readonly sequence: number;
  readonly message: M;
}

/** Returns the group's nodes sorted by id, after checking that they include this node. */
export function sortedGroup({ self, nodes }: GroupOptions): NodeId[] {
  assertOption(nodes.includes(self), 'options.nodes to include options.self', { self, nodes });
  return sortedIds(nodes);
}

/** @throws TROUPE_CORE_OPTIONS unless the option is a positive integer */
export function mustBePositive(option: string, value: number): void {
  assertOption(Number.isSafeInteger(value) && value >= 1, `${option} to be a positive integer`, value);
}

/** Returns whether an untrusted value is a non-negative safe integer. */
export function isSequence(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Returns whether an untrusted value is an envelope whose origin is in the group. */
export function isEnvelope<M>(value: Envelope<M>, nodes: readonly NodeId[]): boolean {
  return typeof value === 'object' && value !== null && nodes.includes(value.origin) && isSequence(value.sequence);
}

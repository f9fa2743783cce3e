/** The messages of the snapshot protocol. */
import type { NodeId } from '@troupe/protocol';
import { isPart } from './form.ts';
import type { LocalSnapshot } from './global-snapshot.ts';

/** A message between nodes that run `withSnapshots`: either a wrapped message of the core, or a control message. */
export type SnapshotMessage<Message> =
  /**
   * A message of the core. On non-FIFO channels, `recorded` lists the snapshots that its sender had recorded (its
   * colour).
   */
  | { readonly kind: 'payload'; readonly message: Message; readonly recorded: readonly string[] }
  /** Marks the cut on a channel. `sent` is the total number of messages sent on the channel before it. */
  | { readonly kind: 'marker'; readonly id: string; readonly initiator: NodeId; readonly sent: number }
  /** Tells a node that no marker can reach to start recording. */
  | { readonly kind: 'begin'; readonly id: string; readonly initiator: NodeId }
  /** Carries one node's part to the initiator. */
  | { readonly kind: 'part'; readonly id: string; readonly part: LocalSnapshot<unknown, Message> }
  /** Tells the initiator that the sender cannot complete the snapshot. */
  | { readonly kind: 'objection'; readonly id: string; readonly reason: AbortReason }
  /** Announces that the initiator has completed or aborted the snapshot. */
  | { readonly kind: 'ended'; readonly id: string }
  /** Announces that the sender has restarted and lost its recordings and message counts. */
  | { readonly kind: 'restarted' };

const ABORT_REASONS = [
  /** A node restarted during the snapshot. */
  'a node restarted',
  /** Some parts did not arrive in time, for example because a node is down or partitioned. */
  'timed out',
  /** A node would have had to record more than `IN_FLIGHT_MAX` messages. */
  'too many messages under way',
  /** A node was already taking part in `SNAPSHOTS_MAX` snapshots. */
  'too many snapshots at once',
  /** Non-FIFO channels rely on message counts, which a restarted node has lost. */
  'messages can’t be counted after a restart',
] as const;
/** The reason that a snapshot was aborted. */
export type AbortReason = (typeof ABORT_REASONS)[number];

/** The maximum length of a node id. Snapshot ids start with one. */
export const NODE_LENGTH_MAX = 256;
/** The maximum length of a snapshot id. */
const ID_LENGTH_MAX = NODE_LENGTH_MAX + 44;
const RECORDED_MAX = 64;

/** Validates an untrusted message from a peer. The core validates the payload itself. */
export function isSnapshotMessage(value: unknown): value is SnapshotMessage<unknown> {
  if (typeof value !== 'object' || value === null) return false;
  const { kind, id, initiator, sent, recorded, part, reason } = value as Record<string, unknown>;
  switch (kind) {
    case 'payload':
      return Array.isArray(recorded) && recorded.length <= RECORDED_MAX && recorded.every(isId);
    case 'marker':
      return isId(id) && typeof initiator === 'string' && Number.isSafeInteger(sent);
    case 'begin':
      return isId(id) && typeof initiator === 'string';
    case 'part':
      return isId(id) && isPart(part);
    case 'objection':
      return isId(id) && ABORT_REASONS.includes(reason as AbortReason);
    case 'ended':
      return isId(id);
    case 'restarted':
      return true;
    default:
      return false;
  }
}

function isId(value: unknown): value is string {
  return typeof value === 'string' && value.length > 0 && value.length <= ID_LENGTH_MAX;
}

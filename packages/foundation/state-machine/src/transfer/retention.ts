/**
 * What a sender keeps for members that are catching up: the snapshot that each one has begun to fetch, and the log
 * after it. Without the first, a transfer starts again at every new snapshot. Without the second, each transfer is
 * followed by another. Either way the member would never catch up while writes continue.
 *
 * A position is a log index, a slot or a sequence number.
 */
import type { NodeId } from '@troupe/protocol';

/** A member that is catching up. */
export interface Receiver<Snapshot> {
  /** The snapshot that it is fetching, or null once it fetches the log. */
  readonly snapshot: Snapshot | null;
  /** It needs the log after this position. */
  readonly position: number;
  readonly requestedAt: number;
}

/** @internal The members that fetch from this one. Each holds at most one snapshot, which bounds the memory. */
export type Receivers<Snapshot> = Map<NodeId, Receiver<Snapshot>>;

/** Returns the snapshot at `position` if it is kept for any member. */
export function keptSnapshot<Snapshot>(receivers: Receivers<Snapshot>, position: number): Snapshot | undefined {
  for (const receiver of receivers.values())
    if (receiver.position === position && receiver.snapshot !== null) return receiver.snapshot;
  return undefined;
}

/** Forgets the members that have requested nothing since `time`, and returns the positions of the others. */
export function activePositions(receivers: Receivers<unknown>, time: number): number[] {
  for (const [node, { requestedAt }] of receivers) if (requestedAt < time) receivers.delete(node);
  return Array.from(receivers.values(), ({ position }) => position);
}

/**
 * Returns the position up to which the log may be dropped.
 *
 * @param usual the result if no member is catching up
 * @param needed the position of each member that is catching up
 * @param canRetain whether the log after a position is complete and within the limit. A member that needs more gets a
 * newer snapshot.
 */
export function compactionPoint<Position extends number>(
  usual: Position,
  needed: readonly Position[],
  canRetain: (position: Position) => boolean,
): Position {
  let point = usual;
  for (const position of needed) if (position < point && canRetain(position)) point = position;
  return point;
}

/** The hash of the state that a member stores for its replay, and the rule for a replay that gives another. */
import { outlinesDiffer, type StateHash, statesDiffer } from './state-hasher.ts';

export interface StateMark {
  readonly position: number;
  readonly hash: StateHash;
  /** The last position after which a read may have changed the state. */
  readonly readAt: number;
}

/** A replay at the position of a mark. */
export interface Replayed {
  /** The position of the snapshot at which it began. That snapshot has the effects of all earlier reads. */
  readonly from: number;
  readonly hash: StateHash;
}

/** Whether commands have had another effect than at first, and no read can be the cause. */
export function contradicts(replayed: Replayed, { hash, readAt }: StateMark): boolean {
  return outlinesDiffer(replayed.hash, hash) || (statesDiffer(replayed.hash, hash) && readAt < replayed.from);
}

/** Whether a replay has reached the recorded state, as far as the hashes show. A read is no excuse for a difference. */
export function reproduces(replayed: StateHash | undefined, { hash }: StateMark): boolean {
  if (replayed?.exact !== undefined && hash.exact !== undefined) return replayed.exact === hash.exact;
  return replayed !== undefined && !statesDiffer(replayed, hash);
}

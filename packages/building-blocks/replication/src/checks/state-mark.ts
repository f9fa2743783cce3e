/** The hash of the state that a member stores for its replay, and the rule for a replay that gives another. */
import { outlinesDiffer, type StateHash, statesDiffer } from './state-hasher.ts';

export interface StateMark {
  readonly position: number;
  readonly hash: StateHash;
  /** The last position after which a read may have changed the state. */
  readonly readAt: number;
  /** The hash of the source text that ran the commands. It is absent if reads are known to change the state. */
  readonly code?: number | undefined;
}

/** A replay at the position of a mark. */
export interface Replayed {
  /** The position of the snapshot at which it began. That snapshot has the effects of all earlier reads. */
  readonly from: number;
  readonly hash: StateHash;
  readonly code: number;
}

/**
 * Whether commands have had another effect than at first. If unchecked reads may be the cause, the source text decides,
 * because no checked read has changed the state. Other text alone never counts.
 */
export function contradicts(replayed: Replayed, { hash, readAt, code }: StateMark): boolean {
  if (outlinesDiffer(replayed.hash, hash)) return true;
  return statesDiffer(replayed.hash, hash) && (readAt < replayed.from || (code ?? replayed.code) !== replayed.code);
}

/**
 * A compact set of sequence numbers that arrive mostly in order. It holds a floor and a bounded set of numbers above
 * it.
 */

/**
 * How far a sequence number can be ahead of the next expected one. A message beyond that is ignored, to bound memory.
 */
export const AHEAD_MAX = 65_536;

/** @internal */
export interface SequenceSet {
  /** Every number below this is in the set. */
  floor: number;
  readonly ahead: Set<number>;
}

export function createSequenceSet(): SequenceSet {
  return { floor: 0, ahead: new Set() };
}

export function hasSequence(set: SequenceSet, sequence: number): boolean {
  return sequence < set.floor || set.ahead.has(sequence);
}

/** Returns whether the number is too far above the floor to be added yet. */
export function isTooFarAhead(set: SequenceSet, sequence: number): boolean {
  return sequence - set.floor > AHEAD_MAX;
}

/** Adds the number. Returns false if it was already present or is too far ahead. */
export function addSequence(set: SequenceSet, sequence: number): boolean {
  if (hasSequence(set, sequence) || isTooFarAhead(set, sequence)) return false;
  set.ahead.add(sequence);
  closeGap(set);
  return true;
}

/** Adds every number below `floor`. */
export function raiseFloor(set: SequenceSet, floor: number): void {
  if (floor <= set.floor) return;
  set.floor = floor;
  for (const sequence of set.ahead) if (sequence < floor) set.ahead.delete(sequence);
  closeGap(set);
}

function closeGap(set: SequenceSet): void {
  while (set.ahead.delete(set.floor)) set.floor++;
}

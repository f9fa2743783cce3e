/** Tries the switch to a version on copies of a state. */
import { join, restoreInTurns, type Snapshots, snapshotInTurns } from '../incremental-snapshots.ts';
import { applySwitch, type Versions } from './versions.ts';

const COMPARED_BYTES_PER_STEP = 1 << 18;

/** A step that yields 'pause' asks for some milliseconds before the next, so that a `migrate` that reads the clock differs. */
export type Rehearsal<Result = void> = Generator<void | 'pause', Result, void>;

/** Serializes a state as it is at the first step. */
export function* bytesOf<State>(snapshots: Snapshots<State>, state: State): Generator<void, Uint8Array, void> {
  return yield* join(yield* snapshotInTurns(snapshots, state));
}

/**
 * Migrates a snapshot twice, and restores the result. Only `migrate` itself takes one long step.
 *
 * @returns the migrated state, and what its snapshot restores
 * @throws an error that describes what is wrong
 */
export function* rehearse<State>(
  versions: Versions<State>,
  snapshots: Snapshots<State>,
  data: Uint8Array,
  to: number,
): Rehearsal<{ migrated: State; restored: State }> {
  function* migrateCopy(): Rehearsal<State> {
    // A machine may keep and mutate the bytes that it restores.
    const copy = yield* restoreInTurns(snapshots, new Uint8Array(data));
    yield 'pause';
    applySwitch(versions, copy, { to }, true);
    yield 'pause';
    return copy;
  }
  const first = yield* bytesOf(snapshots, yield* migrateCopy());
  const migrated = yield* migrateCopy();
  if (!(yield* areEqual(first, yield* bytesOf(snapshots, migrated))))
    throw new Error('migrate gave two different states for one input. It must not use the clock or random numbers');
  return { migrated, restored: yield* restoreInTurns(snapshots, first) };
}

export function* areEqual(one: Uint8Array, other: Uint8Array): Generator<void, boolean, void> {
  if (one.length !== other.length) return false;
  for (let start = 0; start < one.length; start += COMPARED_BYTES_PER_STEP) {
    const end = Math.min(one.length, start + COMPARED_BYTES_PER_STEP);
    for (let at = start; at < end; at++) if (one[at] !== other[at]) return false;
    yield;
  }
  return true;
}

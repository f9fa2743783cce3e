/**
 * A machine with a large state gives it, and takes it back, in turns: by a generator that yields where others of its thread may
 * go on. One that does not is asked at once.
 */
import { TroupeError } from '@troupe/protocol';
import { malformed } from './plain/plain-bytes.ts';
import { disclose, enclose } from './plain/plain-parts.ts';
import type { StateMachine } from './state-machine.ts';

/** Copied between two pauses. Memory that is touched for the first time costs more than the copying. */
const PIECE_BYTES = 1 << 19;

/** How a machine gives its state, and takes it back. */
type Snapshots<State> = Pick<
  StateMachine<State, never, never, unknown, unknown>,
  'snapshot' | 'restore' | 'snapshotInTurns' | 'restoreInTurns'
>;

/** Of the state as it is at the first `next`. @throws TROUPE_RAFT_MACHINE_INVALID where the machine gives anything but bytes */
export function* snapshotInTurns<State>(
  machine: Snapshots<State>,
  state: State,
): Generator<void, readonly Uint8Array[], void> {
  if (machine.snapshotInTurns !== undefined) return (yield* machine.snapshotInTurns(state)).map(mustBeBytes);
  // Copied: they may be a view of the state, to which more is applied before they are joined with others.
  return [new Uint8Array(mustBeBytes(machine.snapshot(state)))];
}

/** Of a text, or of other numbers, something else would be kept in the place of the log. */
function mustBeBytes(given: Uint8Array): Uint8Array {
  if (given instanceof Uint8Array) return given;
  throw invalid('snapshot to be a Uint8Array', given, 'Encode the state as bytes, and return them at once');
}

function invalid(expected: string, given: unknown, advice: string): TroupeError {
  const got = Object.prototype.toString.call(given).slice('[object '.length, -1);
  return new TroupeError('TROUPE_RAFT_MACHINE_INVALID', `Expected a machine's ${expected}, got: ${got}. ${advice}.`, {
    data: { expected, got },
  });
}

/** @throws as `restore`; TROUPE_RAFT_MACHINE_INVALID where that gives a promise */
export function* restoreInTurns<State>(machine: Snapshots<State>, data: Uint8Array): Generator<void, State, void> {
  if (machine.restoreInTurns !== undefined) return yield* machine.restoreInTurns(data);
  // Bytes of its own, and aligned: it may make numbers of them in place.
  const state = machine.restore(new Uint8Array(data));
  if (state instanceof Promise)
    throw invalid('restore to give its state at once', state, 'Make it synchronous; a large state has restoreInTurns');
  return state;
}

/** What does both in turns can do it at once. */
export function snapshotsBy<State>(
  snapshot: (state: State) => Generator<void, readonly Uint8Array[], void>,
  restore: (data: Uint8Array) => Generator<void, State, void>,
): Required<Snapshots<State>> {
  return {
    snapshot: (state) => atOnce(join(atOnce(snapshot(state)))),
    restore: (data) => atOnce(restore(data)),
    snapshotInTurns: snapshot,
    restoreInTurns: restore,
  };
}

/**
 * Of a machine around another: what it has itself stands before the other's bytes.
 *
 * @param split what it has itself, as plain data that does not change any more, and the other's state
 */
export function snapshotsAround<State, Own extends readonly unknown[], Inner>(
  machine: Snapshots<Inner>,
  format: string,
  split: (state: State) => readonly [own: Own, inner: Inner],
  unite: (own: Own, inner: Inner) => State,
): Required<Snapshots<State>> {
  function* snapshot(state: State): Generator<void, readonly Uint8Array[], void> {
    const [own, inner] = split(state);
    return enclose([format, ...own], yield* snapshotInTurns(machine, inner));
  }
  function* restore(data: Uint8Array): Generator<void, State, void> {
    const { values, inner } = disclose(data);
    const [found, ...own] = values;
    if (found !== format) throw malformed(`'${format}'`, found);
    return unite(own as unknown as Own, yield* restoreInTurns(machine, inner));
  }
  return snapshotsBy(snapshot, restore);
}

export function* join(parts: readonly Uint8Array[]): Generator<void, Uint8Array, void> {
  const [only] = parts;
  if (only !== undefined && parts.length === 1) return only;
  const whole = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  let pausedAt = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
    if (at - pausedAt < PIECE_BYTES) continue;
    pausedAt = at;
    yield;
  }
  return whole;
}

export function atOnce<T>(work: Generator<void, T, void>): T {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}

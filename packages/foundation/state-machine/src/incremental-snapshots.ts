/**
 * Takes and restores snapshots incrementally, through generators that yield so that other work on the thread can run. A
 * machine without the incremental methods is called in one step.
 */
import { TroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { malformed } from './plain/plain-bytes.ts';
import { disclose, enclose } from './plain/plain-parts.ts';
import type { StateMachine } from './state-machine.ts';

/** How much is copied between two yields. Touching fresh memory costs more than the copy itself. */
const PIECE_BYTES = threshold('state-machine.incremental-snapshots.pieceBytes', 1 << 19, [1_024]);

/** @internal The snapshot methods of a machine. */
export type Snapshots<State> = Pick<
  StateMachine<State, never, never, unknown, unknown>,
  'snapshot' | 'restore' | 'snapshotInTurns' | 'restoreInTurns'
>;

/**
 * Serializes the state as it is at the first `next` call.
 *
 * @throws TROUPE_RAFT_MACHINE_INVALID if the machine returns anything but bytes
 */
export function* snapshotInTurns<State>(
  machine: Snapshots<State>,
  state: State,
): Generator<void, readonly Uint8Array[], void> {
  if (machine.snapshotInTurns !== undefined) return (yield* machine.snapshotInTurns(state)).map(mustBeBytes);
  // Copy the bytes. They may be a view of the state, which can change before the parts are joined.
  return [new Uint8Array(mustBeBytes(machine.snapshot(state)))];
}

/** A string or another typed array would be silently converted, and would then replace the log. */
function mustBeBytes(given: Uint8Array): Uint8Array {
  if (given instanceof Uint8Array) return given;
  throw invalid('snapshot to be a Uint8Array', given, 'Encode the state as bytes, and return them synchronously');
}

function invalid(expected: string, given: unknown, advice: string): TroupeError {
  const got = Object.prototype.toString.call(given).slice('[object '.length, -1);
  return new TroupeError(
    'TROUPE_RAFT_MACHINE_INVALID',
    `Invalid state machine: expected its ${expected}, got: ${got}. ${advice}.`,
    {
      data: { expected, got },
    },
  );
}

/**
 * Restores a state from a snapshot.
 *
 * @throws the errors of `restore`, or TROUPE_RAFT_MACHINE_INVALID if it returns a promise
 */
export function* restoreInTurns<State>(machine: Snapshots<State>, data: Uint8Array): Generator<void, State, void> {
  if (machine.restoreInTurns !== undefined) return yield* machine.restoreInTurns(data);
  // Pass an aligned copy, so that the machine may view it as any typed array.
  const state = machine.restore(new Uint8Array(data));
  if (state instanceof Promise)
    throw invalid(
      'restore to return its state synchronously',
      state,
      'Make it synchronous, or use restoreInTurns for a large state',
    );
  return state;
}

/** The results of `snapshotsBy`, by their `snapshot` method. */
const derived = new WeakMap<object, object>();

/** Whether a machine still has these methods. */
export const hasMethods = (machine: object, methods: object): boolean =>
  Object.entries(methods).every(([name, method]) => Reflect.get(machine, name) === method);

/** Whether `snapshotsBy` made all four methods, so that the incremental ones are known to agree with the others. */
export function isDerived<State>(machine: Snapshots<State>): boolean {
  const methods = derived.get(machine.snapshot);
  return methods !== undefined && hasMethods(machine, methods);
}

/** Derives all four snapshot methods from the incremental ones. */
export function snapshotsBy<State>(
  snapshot: (state: State) => Generator<void, readonly Uint8Array[], void>,
  restore: (data: Uint8Array) => Generator<void, State, void>,
): Required<Snapshots<State>> {
  const methods: Required<Snapshots<State>> = {
    snapshot: (state) => atOnce(join(atOnce(snapshot(state)))),
    restore: (data) => atOnce(restore(data)),
    snapshotInTurns: snapshot,
    restoreInTurns: restore,
  };
  derived.set(methods.snapshot, { ...methods });
  return methods;
}

/**
 * Returns the snapshot methods of a machine that wraps another. The wrapper's own values precede the inner machine's
 * bytes.
 *
 * @param format the name and version of the wrapper's format
 * @param split returns the wrapper's own values, as plain data that is not changed later, and the inner state
 * @param unite the inverse of `split`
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

/** Concatenates byte arrays incrementally. */
export function* join(parts: readonly Uint8Array[]): Generator<void, Uint8Array, void> {
  const [only] = parts;
  if (only !== undefined && parts.length === 1) return only;
  const whole = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  let pausedAt = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
    if (at - pausedAt < PIECE_BYTES.value) continue;
    pausedAt = at;
    yield;
  }
  return whole;
}

/** Runs incremental work to its end and returns its result. */
export function atOnce<T>(work: Generator<void, T, void>): T {
  for (;;) {
    const step = work.next();
    if (step.done === true) return step.value;
  }
}

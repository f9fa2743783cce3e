/**
 * Lays out the operations on one object for the search. Completed (`ok`) operations are numbered first and pending
 * (`info`) operations after them, each in invocation order. Failed operations are omitted.
 *
 * The entries are the events in order: an invocation for every operation, and a return for every completed one.
 */
import { fingerprint, TroupeError } from '@troupe/protocol';
import type { Operation } from '../history/history.ts';
import { callModel, type Model } from '../models/model.ts';

/** Marks a missing entry or operation. */
export const NONE = -1;

export interface Entries<Input, Output> {
  readonly operations: readonly Operation<Input, Output>[];
  readonly completedCount: number;
  /** For each entry, the operation's number for an invocation, or `~number` for a return. */
  readonly entries: Int32Array;
  /** For each operation, the entry of its invocation. */
  readonly invocationOf: Int32Array;
  /** For each operation, the entry of its return, or NONE. */
  readonly returnOf: Int32Array;
  /** For each operation, its class. Operations with equal input and output are equivalent and share a class. */
  readonly classOf: Int32Array;
  /** One operation of each class. */
  readonly representatives: readonly Operation<Input, Output>[];
  /** For each class, 1 if its operations never change the state. */
  readonly isReadOnly: Uint8Array;
  /**
   * For each operation, an equivalent operation that was invoked earlier and returned earlier, or NONE. The two are
   * interchangeable, so the search tries only orders in which the earlier one comes first.
   */
  readonly twinBefore: Int32Array;
}

export function layOut<State, Input, Output>(
  operations: readonly Operation<Input, Output>[],
  model: Model<State, Input, Output>,
): Entries<Input, Output> {
  for (const operation of operations) assertEventIndices(operation);
  const inOrder = operations.toSorted((a, b) => a.invoked - b.invoked);
  const completed = inOrder.filter(({ outcome }) => outcome === 'ok');
  const ordered = [...completed, ...inOrder.filter(({ outcome }) => outcome === 'info')];
  const events = ordered.flatMap(({ invoked, completed: returned, outcome }, number) => [
    { at: invoked, entry: number },
    ...(outcome === 'ok' && returned !== undefined ? [{ at: returned, entry: ~number }] : []),
  ]);
  // If two events have the same index, put the invocation first. That treats the operations as concurrent.
  const entries = Int32Array.from(
    events.sort((a, b) => a.at - b.at || Number(a.entry < 0) - Number(b.entry < 0)),
    ({ entry }) => entry,
  );
  const returnOf = new Int32Array(ordered.length).fill(NONE);
  const invocationOf = new Int32Array(ordered.length);
  for (const [at, entry] of entries.entries()) {
    if (entry < 0) returnOf[~entry] = at;
    else invocationOf[entry] = at;
  }
  return {
    operations: ordered,
    completedCount: completed.length,
    entries,
    invocationOf,
    returnOf,
    ...classify(ordered, model, returnOf),
  };
}

/** A hand-built history can have invalid event indices, which would cause an endless search or a wrong verdict. */
function assertEventIndices({ index, process, outcome, invoked, completed }: Operation): void {
  const last = outcome === 'ok' ? completed : invoked;
  if (last !== undefined && last >= invoked) return;
  throw new TroupeError(
    'TROUPE_HISTORY_EVENT',
    `Operation ${index} of process ${process} must return after its invocation, but has invoked = ${invoked} and completed = ${completed}. Fix its event indices.`,
    { data: { operation: index, process, invoked, completed } },
  );
}

function classify<State, Input, Output>(
  operations: readonly Operation<Input, Output>[],
  model: Model<State, Input, Output>,
  returnOf: Int32Array,
): Pick<Entries<Input, Output>, 'classOf' | 'representatives' | 'isReadOnly' | 'twinBefore'> {
  const classOf = new Int32Array(operations.length);
  const twinBefore = new Int32Array(operations.length).fill(NONE);
  const representatives: Operation<Input, Output>[] = [];
  const classes = new Map<string, number>();
  const latest: number[] = [];
  for (const [number, operation] of operations.entries()) {
    const name = likeness(operation);
    let operationClass = name === undefined ? undefined : classes.get(name);
    if (operationClass === undefined) {
      operationClass = representatives.push(operation) - 1;
      if (name !== undefined) classes.set(name, operationClass);
    } else {
      const twin = latest[operationClass] as number;
      // Pending operations have no return. The outcome is part of the class, so their twins are also pending.
      if ((returnOf[twin] as number) <= (returnOf[number] as number)) twinBefore[number] = twin;
    }
    latest[operationClass] = number;
    classOf[number] = operationClass;
  }
  const isReadOnly = Uint8Array.from(representatives, (operation) =>
    callModel(model, operation, () => (model.isReadOnly?.(operation.input, operation.output) === true ? 1 : 0)),
  );
  return { classOf, representatives, isReadOnly, twinBefore };
}

/** Returns the key of an operation's class. Returns undefined for non-plain data, which gets a class of its own. */
function likeness({ outcome, input, output }: Operation): string | undefined {
  try {
    return fingerprint([outcome, input, output]);
  } catch {
    return undefined;
  }
}

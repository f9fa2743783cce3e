/**
 * The snapshots of Troupe's own machines, which share values with their state. That is safe only for the code that was
 * written for it, so a machine that a user derives from one of them by replacing methods takes ordinary snapshots.
 */
import {
  hasMethods,
  isDerived,
  join,
  restoreInTurns,
  type Snapshots,
  snapshotInTurns,
  snapshotsAround,
  snapshotsBy,
} from '../incremental-snapshots.ts';
import { enclose } from '../plain/plain-parts.ts';
import { PageWriter } from './page-writer.ts';
import { PAGED_BYTES_MIN, type Page, pagedBytes, type SnapshotBytes } from './paged-bytes.ts';

type Pages = Generator<void, readonly Page[], void>;

interface Paging {
  readonly pages: (state: never) => Pages;
  /** The methods that a machine must still have. */
  methods: object;
}

/** By `snapshotInTurns` method. */
const pagings = new WeakMap<object, Paging>();

/**
 * Returns the four snapshot methods of a machine.
 *
 * @param write serializes the state as it is at the first step
 */
export function pagedSnapshots<State>(
  write: (state: State, writer: PageWriter) => Generator<void, void, void>,
  restore: (data: Uint8Array) => Generator<void, State, void>,
): Required<Snapshots<State>> {
  function* pages(state: State, mayShare = true): Pages {
    const writer = new PageWriter(mayShare);
    yield* write(state, writer);
    return writer.end();
  }
  const methods = snapshotsBy((state) => pages(state, false) as Generator<void, Uint8Array[], void>, restore);
  return withPages(methods, pages);
}

/** Registers a function whose pages have the same bytes as the snapshots of `methods`. */
export function withPages<State>(
  methods: Required<Snapshots<State>>,
  pages: (state: never) => Pages,
): Required<Snapshots<State>> {
  pagings.set(methods.snapshotInTurns, { pages, methods });
  return methods;
}

/** Like `snapshotsAround`, for a wrapper that never mutates the values of the inner machine. */
export const pagesAround: typeof snapshotsAround = (machine, format, split, unite) => {
  const methods = snapshotsAround(machine, format, split, unite);
  function* pages(state: never): Pages {
    const [own, inner] = split(state);
    return enclose([format, ...own], yield* snapshotPages(machine, inner));
  }
  return isPaged(machine) ? withPages(methods, pages) : methods;
};

/** Whether a machine's snapshots share values with its state. */
export const isPaged = <State>(machine: Snapshots<State>): boolean => pagingOf(machine) !== undefined;

/** Makes a public machine share values only while it has these methods. A user's replacements may mutate them. */
export function trustMethods<Machine extends { apply: unknown; query: unknown; snapshotInTurns?: object }>(
  machine: Machine,
): Machine {
  const { apply, query } = machine;
  const paging = pagings.get(machine.snapshotInTurns as object);
  if (paging !== undefined) paging.methods = { ...paging.methods, apply, query };
  return machine;
}

/**
 * Returns methods that behave exactly like `snapshot` and `restore`, and are incremental where that is certain. Other
 * incremental methods may be inherited from a machine with another format, and may never have been called.
 */
export function ownSnapshots<State>(machine: Snapshots<State>): Snapshots<State> {
  if (isPaged(machine)) return machine;
  if (!isDerived(machine))
    return { snapshot: (state) => machine.snapshot(state), restore: (data) => machine.restore(data) };
  // A wrapped machine may keep and mutate the bytes that it restores.
  return snapshotsBy(
    (state) => snapshotInTurns(machine, state),
    (data) => restoreInTurns(machine, new Uint8Array(data)),
  );
}

/** Serializes the state of any machine as it is at the first step. @throws TROUPE_RAFT_MACHINE_INVALID */
export function snapshotPages<State>(machine: Snapshots<State>, state: State): Pages {
  return pagingOf(machine)?.pages(state as never) ?? snapshotInTurns(machine, state);
}

/** Like `snapshotPages`, for a snapshot that is kept. A user's machine may reuse its parts, so those are copied. */
export function* snapshotBytes<State>(
  machine: Snapshots<State>,
  state: State,
  mayShare = true,
): Generator<void, SnapshotBytes, void> {
  const data = pagedBytes(yield* (mayShare ? snapshotPages : snapshotInTurns)(machine, state));
  return data.length >= PAGED_BYTES_MIN && isPaged(machine) ? data : yield* join(data.pages as Uint8Array[]);
}

/** Returns the snapshot that `state` was just restored from, in the form that shares its values, if there is one. */
export function* sharedForm<State>(
  machine: Snapshots<State>,
  state: State,
  data: SnapshotBytes,
): Generator<void, SnapshotBytes | undefined, void> {
  if (data.length < PAGED_BYTES_MIN || !isPaged(machine)) return undefined;
  const shared = yield* snapshotBytes(machine, state);
  // Equal states have equal bytes, but a machine with lower limits drops some history when it restores.
  return shared.length === data.length ? shared : undefined;
}

function pagingOf<State>(machine: Snapshots<State>): Paging | undefined {
  const paging = pagings.get(machine.snapshotInTurns as object);
  return paging !== undefined && hasMethods(machine, paging.methods) ? paging : undefined;
}

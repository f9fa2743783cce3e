/**
 * A key-value machine that is a participant in two-phase commit, with optimistic concurrency control.
 *
 * `prepare` checks that the keys which the transaction read are unchanged, and locks all its keys until the outcome
 * arrives. A conflict is a no vote and never a wait, so there are no deadlocks.
 *
 * @paper Kung, Robinson: On optimistic methods for concurrency control (1981)
 */
import { assert } from '@troupe/protocol';
import {
  type Applying,
  KEY_VALUE_DEFAULTS,
  type KeyValueAnswer,
  type KeyValueState,
  keyValue,
  plainSize,
  type StateMachine,
} from '@troupe/state-machine';
import { pagesAround, trustMethods } from '@troupe/state-machine/internal';
import {
  dropFinished,
  FIRST_HORIZON,
  type Horizon,
  isFinished,
  merged,
  type TransactionId,
  versionOf,
} from '../transactions/horizon.ts';
import {
  type ParticipantReply,
  type ParticipantReport,
  type ParticipantRequest,
  report,
} from '../transactions/messages.ts';
import { hashOf, type StorePart, type Versioned } from './transaction-buffer.ts';

/** A query of `transactionalStore`. */
export type StoreQuery =
  | { readonly kind: 'get'; readonly key: string }
  /** Asks whether the keys are unchanged and not about to change. It commits a transaction that writes nothing. */
  | { readonly kind: 'validate'; readonly reads: StorePart['reads'] };

/** The answer to a `StoreQuery`. */
export type StoreAnswer =
  ({ readonly kind: 'value' } & Versioned) | { readonly kind: 'validated'; readonly isValid: boolean };

/** The state of `transactionalStore`. */
export interface StoreState {
  readonly inner: KeyValueState;
  /** The revision of the last deletion, by the hash of the key. It gives a missing key a version. */
  readonly deletions: number[];
  readonly prepared: Map<TransactionId, StorePart>;
  readonly finished: Map<TransactionId, ParticipantReport>;
  horizon: Horizon;
  /** The number of readers of each locked key, or `EXCLUSIVE`. Derived from `prepared`. */
  readonly locks: Map<string, number>;
}

/** The reason of a no vote that a retry may avoid. */
export const CONFLICT = 'conflict';

const FORMAT = 'transactional store 1';
const EXCLUSIVE = -1;
const DELETION_BUCKETS = 509;
const { keyLengthMax, valueBytesMax, storeBytesMax } = KEY_VALUE_DEFAULTS;
/** A prepared write must never fail, so `prepare` enforces the store's size limit instead. */
const inner = keyValue({ storeBytesMax: Number.MAX_SAFE_INTEGER });

/** One group of a transactional key-value store. Its commands are the requests of `transactionCoordinator`. */
export const transactionalStore: StateMachine<
  StoreState,
  ParticipantRequest,
  StoreQuery,
  ParticipantReply,
  StoreAnswer
> = trustMethods({
  version: `${FORMAT} ${JSON.stringify({ keyLengthMax, valueBytesMax, storeBytesMax })}`,
  create: () => stateOf([new Array<number>(DELETION_BUCKETS).fill(0), [], [], FIRST_HORIZON], inner.create()),
  apply,
  stateSize: (state) => state.inner.bytes,
  stateSizeMax: storeBytesMax,
  // The client screens a transaction's writes before it begins. The requests of a coordinator always pass.
  growsState: (state, { writes = [] }: Partial<StorePart>) =>
    writes.some(([key, value]) => value !== undefined && inner.growsState?.(state.inner, { kind: 'put', key, value })),
  *digestItems({ inner: store, deletions, prepared, finished, horizon }) {
    const own = [[...deletions], horizon, ...prepared, ...finished];
    yield* inner.digestItems?.(store) ?? [];
    yield* own;
  },
  query: (state, query) =>
    query.kind === 'get'
      ? { kind: 'value', ...read(state, query.key) }
      : { kind: 'validated', isValid: areCurrent(state, query.reads) },
  ...pagesAround(
    inner,
    FORMAT,
    ({ inner: store, deletions, prepared, finished, horizon }: StoreState) =>
      [[[...deletions], [...prepared], [...finished], horizon] as Own, store] as const,
    stateOf,
  ),
});

type Own = readonly [number[], [TransactionId, StorePart][], [TransactionId, ParticipantReport][], Horizon];

function stateOf([deletions, prepared, finished, horizon]: Own, store: KeyValueState): StoreState {
  const locks = new Map<string, number>();
  for (const [, part] of prepared) lock(locks, part, 1);
  return { inner: store, deletions, prepared: new Map(prepared), finished: new Map(finished), horizon, locks };
}

function apply(state: StoreState, request: ParticipantRequest, at: Applying): ParticipantReply {
  if (request.kind === 'forget') {
    state.horizon = merged(state.horizon, request.horizon);
    dropFinished(state.finished, state.horizon);
    return { kind: 'forgot', version: versionOf(request.horizon) };
  }
  const { id, kind } = request;
  const known = isFinished(state.horizon, id) ? report(id, 'forgotten') : state.finished.get(id);
  if (known !== undefined) return known;
  const part = state.prepared.get(id);
  if (part === undefined) {
    // An abort is remembered, so that a late `prepare` takes no locks.
    if (kind !== 'prepare') return finish(state, report(id, 'aborted'));
    const payload = request.payload as StorePart;
    const reason = objection(state, payload);
    if (reason !== undefined) return finish(state, report(id, 'aborted', reason));
    state.prepared.set(id, payload);
    lock(state.locks, payload, 1);
  }
  if (part === undefined || (kind !== 'commit' && kind !== 'abort')) return report(id, 'prepared');
  state.prepared.delete(id);
  lock(state.locks, part, -1);
  if (kind === 'commit') for (const [key, value] of part.writes) write(state, key, value, at);
  return finish(state, report(id, kind === 'commit' ? 'committed' : 'aborted'));
}

function finish(state: StoreState, outcome: ParticipantReport): ParticipantReport {
  state.finished.set(outcome.id, outcome);
  return outcome;
}

/** Returns why the group cannot promise to commit the part. */
function objection(state: StoreState, { reads, writes }: StorePart): string | undefined {
  let growth = 0;
  for (const [key, value] of writes) {
    const size = value === undefined ? 0 : plainSize(value, valueBytesMax);
    if (key.length > keyLengthMax) return `a key is longer than ${keyLengthMax} characters`;
    if (size === null || size > valueBytesMax) return `the value of '${key}' is larger than ${valueBytesMax} bytes`;
    growth += size;
  }
  if (growth > 0 && state.inner.bytes + growth > storeBytesMax) return `the group is full at ${storeBytesMax} bytes`;
  return areCurrent(state, reads) && !writes.some(([key]) => state.locks.has(key)) ? undefined : CONFLICT;
}

function areCurrent(state: StoreState, reads: StorePart['reads']): boolean {
  return reads.every(([key, version]) => state.locks.get(key) !== EXCLUSIVE && read(state, key).version === version);
}

function lock(locks: Map<string, number>, { reads, writes }: StorePart, change: 1 | -1): void {
  for (const [key] of reads) {
    const readers = (locks.get(key) ?? 0) + change;
    if (readers > 0) locks.set(key, readers);
    else locks.delete(key);
  }
  for (const [key] of writes) {
    if (change === 1) locks.set(key, EXCLUSIVE);
    else locks.delete(key);
  }
}

/** The version of a missing key changes when it is deleted, so validation notices a key that existed in between. */
function read({ inner: store, deletions }: StoreState, key: string): Versioned {
  // The client decodes the value.
  const query = { kind: 'get', key, keepsEncoded: true } as const;
  const { entry } = inner.query(store, query) as Extract<KeyValueAnswer, { kind: 'entry' }>;
  if (entry !== null) return { value: entry.value, version: entry.revision };
  return { value: undefined, version: 0 - (deletions[hashOf(key) % DELETION_BUCKETS] as number) };
}

function write(state: StoreState, key: string, value: unknown, at: Applying): void {
  const result = inner.apply(
    state.inner,
    value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value },
    at,
  );
  assert(result.kind !== 'refused', 'a prepared write to succeed', { result });
  if (result.kind === 'deleted' && result.revision !== null)
    state.deletions[hashOf(key) % DELETION_BUCKETS] = result.revision;
}

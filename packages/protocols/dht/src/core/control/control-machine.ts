/** The state that needs consensus: the ring and the `strong` keys. One Raft group runs this machine for a store. */
import type { StateMachine } from '@troupe/state-machine';
import { snapshotsBy } from '@troupe/state-machine/internal';
import {
  checkOperation,
  equalValues,
  isStrongKey,
  isValue,
  type Operation,
  type Result,
  type Value,
} from '../data/operations.ts';
import { errorOf, type Failure, failure, invalid } from '../errors.ts';
import { isFields, isString } from '../guards.ts';
import {
  activeIds,
  changeRing,
  checkSameLayout,
  isRing,
  type Ring,
  type RingCommand,
  settleRing,
} from '../ring/ring.ts';
import { readSnapshot, rowBytes, writeSnapshot } from './control-snapshot.ts';

/** The state of the control machine. */
export interface ControlState {
  /** `null` until the `create` command. */
  ring: Ring | null;
  /** The members that are ready to end the current transition. */
  ready: string[];
  /** The number of writes to strong keys. A key's version is this count after its last write. */
  revision: number;
  /** An estimate of the memory that `keys` takes. */
  bytes?: number;
  /**
   * The id of the first start of each founder, or null before it. A replica that has run an earlier release may lack the
   * list. That is safe, because an unlisted founder is refilled.
   */
  firstStarts?: Map<string, string | null> | undefined;
  readonly keys: Map<string, readonly [value: Value, version: number]>;
}

/**
 * A ring change, or an operation on a strong key. `create` sets the ring if there is none, and returns the current ring.
 * `recover` continues after a lost majority, from the given ring if that is the newer one.
 */
export type ControlCommand =
  | {
      readonly kind: 'create';
      readonly ring: Ring;
      /** The member that starts without data. `id` changes whenever its data may have been lost. */
      readonly start?: { readonly member: string; readonly id: string };
    }
  | { readonly kind: 'recover'; readonly ring: Ring }
  | RingCommand
  | Operation;
/** A request for the ring, for a page of strong keys, or a `get` of one. Only a linearizable read keeps the `strong` promise. */
export type ControlQuery =
  | { readonly kind: 'ring' }
  | { readonly kind: 'keys'; readonly prefix: string; readonly after: string | null; readonly limit: number }
  | Extract<Operation, { kind: 'get' }>;
/** The ring after a ring command or query, or the result of an operation. */
export type ControlResult =
  | { readonly kind: 'ring'; readonly ring: Ring; readonly isFirstStart?: true }
  | { readonly kind: 'keys'; readonly keys: readonly string[] }
  | Result;

/** A recovery skips the epochs and versions that the lost majority may have issued. */
const SKIPPED = { epochs: 1_000, revisions: 1e12 } as const;

/**
 * Creates the state machine that orders ring changes and stores the `strong` keys. Wrap it in client sessions so that a
 * retried write is applied once.
 *
 * @param first The store's first ring, which must be the same on every replica. Without it, submit `create` first.
 */
export function controlMachine(
  first: Ring | null = null,
): StateMachine<ControlState, ControlCommand, ControlQuery, ControlResult, ControlResult> {
  return {
    version: 'dht-control/1',
    create: () => ({ ring: first, ready: [], revision: 0, bytes: 0, keys: new Map() }),
    apply,
    stateSize: ({ bytes = 0 }) => bytes,
    growsState({ keys }, command: Partial<Record<'key' | 'value', unknown>> | null) {
      const { key, value } = command ?? {};
      return isString(key) && isValue(value) && value.length > (keys.get(key)?.[0].length ?? -1);
    },
    digestItems: ({ ring, ready, revision, keys }) => [[ring, ready, revision], ...keys],
    query(state, query) {
      const { ring } = state;
      if (ring === null) return notCreated();
      if (query?.kind === 'ring') return { kind: 'ring', ring };
      if (query?.kind === 'keys') return { kind: 'keys', keys: firstKeys(state, query) };
      return query?.kind === 'get' ? operate(state, ring, query) : invalid('a ring, keys or get query', query);
    },
    ...snapshotsBy(writeSnapshot, function* (data) {
      const state = yield* readSnapshot(data);
      const { ring } = state;
      if (ring !== null && first !== null && ring.layout.store !== first.layout.store) {
        const message = `The snapshot belongs to store '${ring.layout.store}', not '${first.layout.store}'.`;
        throw errorOf(failure('TROUPE_DHT_WRONG_RING', message));
      }
      return state;
    }),
  };
}

function apply(state: ControlState, command: ControlCommand): ControlResult {
  if (!isFields(command)) return invalid('a command', command);
  if (command.kind === 'create') return create(state, command);
  if (command.kind === 'recover') return recover(state, command.ring);
  const current = state.ring;
  if (current === null) return notCreated();
  switch (command.kind) {
    case 'ready':
      state.ring = markReady(state, current, command.id, command.epoch);
      return { kind: 'ring', ring: state.ring };
    case 'join':
    case 'leave':
    case 'remove':
    case 'rejoin': {
      const name = command.kind === 'join' ? command.store : command.id;
      const ring: Ring | Failure = isString(name) ? changeRing(current, command) : invalid('a name', name);
      if ('kind' in ring) return ring;
      if (ring !== current) state.ready = [];
      state.ring = ring;
      return { kind: 'ring', ring };
    }
    default:
      return operate(state, current, command);
  }
}

function create(state: ControlState, { ring, start }: Extract<ControlCommand, { kind: 'create' }>): ControlResult {
  if (!isRing(ring)) return invalid('a ring from createRing', ring);
  // An earlier release does not name its member, so any founder may have started.
  if (!isString(start?.id)) delete state.firstStarts;
  else if (state.ring === null) state.firstStarts = new Map(ring.members.map(({ id }) => [id, null]));
  state.ring ??= ring;
  const problem = checkSameLayout(state.ring.layout, ring.layout);
  if (problem !== undefined) return problem;
  const { firstStarts } = state;
  if (start === undefined || firstStarts === undefined) return { kind: 'ring', ring: state.ring };
  if (firstStarts.get(start.member) === null) firstStarts.set(start.member, start.id);
  return { kind: 'ring', ring: state.ring, ...(firstStarts.get(start.member) === start.id && { isFirstStart: true }) };
}

function recover(state: ControlState, known: Ring): ControlResult {
  if (!isRing(known)) return invalid('a ring', known);
  const ring = state.ring !== null && state.ring.epoch >= known.epoch ? state.ring : known;
  state.ring = { ...ring, epoch: ring.epoch + SKIPPED.epochs, next: ring.next ?? ring.members };
  state.ready = [];
  delete state.firstStarts;
  state.revision += SKIPPED.revisions;
  return { kind: 'ring', ring: state.ring };
}

/** Returns the ring, which is settled if this member was the last to become ready. */
function markReady(state: ControlState, ring: Ring, id: string, epoch: number): Ring {
  if (ring.next === null || epoch !== ring.epoch) return ring;
  const active = activeIds(ring);
  state.ready = active.filter((member) => member === id || state.ready.includes(member));
  if (state.ready.length < active.length) return ring;
  state.ready = [];
  return settleRing(ring);
}

function operate(state: ControlState, { layout }: Ring, operation: Operation): Result {
  const problem = checkOperation(layout, operation);
  if (problem !== undefined) return problem;
  const { key } = operation;
  if (!isStrongKey(layout, key)) {
    return failure('TROUPE_DHT_WRONG_LEVEL', `Key ${JSON.stringify(key)} is not strong. Send it to a member.`);
  }
  const [value, version] = state.keys.get(key) ?? [null, 0];
  if (operation.kind === 'get') return { kind: 'read', values: value === null ? [] : [value], context: null, version };
  if (operation.kind === 'compare-and-set') {
    const { expected } = operation;
    const matches = typeof expected === 'number' ? expected === version : equalValues(expected, value);
    if (!matches) return { kind: 'mismatch', value, version };
  }
  const written = operation.kind === 'delete' ? null : operation.value;
  state.bytes = (state.bytes ?? 0) + rowBytes(key, written) - rowBytes(key, value);
  if (written === null) {
    state.keys.delete(key);
    return { kind: 'written', version: 0 };
  }
  state.keys.set(key, [written, ++state.revision]);
  return { kind: 'written', version: state.revision };
}

/** Selects a page in one pass, without sorting all keys. */
function firstKeys(
  { keys }: ControlState,
  { prefix, after, limit }: Extract<ControlQuery, { kind: 'keys' }>,
): string[] {
  let page: string[] = [];
  let cutoff: string | undefined;
  for (const key of keys.keys()) {
    if ((after !== null && key <= after) || (cutoff !== undefined && key > cutoff) || !key.startsWith(prefix)) continue;
    if (page.push(key) < 2 * limit) continue;
    page = page.sort().slice(0, limit);
    cutoff = page.at(-1);
  }
  return page.sort().slice(0, limit);
}

function notCreated(): Failure {
  return failure('TROUPE_DHT_UNAVAILABLE', `The store has no ring yet. Submit the 'create' command first.`);
}

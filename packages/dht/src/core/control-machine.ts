/** The state that needs consensus: the ring and the `strong` keys. One Raft group runs this machine for a store. */
import type { StateMachine } from '@troupe/state-machine';
import { errorOf, type Failure, failure, invalid } from './errors.ts';
import { isArrayOf, isFields, isInteger, isString } from './guards.ts';
import {
  checkOperation,
  equalValues,
  isStrongKey,
  isValue,
  type Operation,
  type Result,
  type Value,
} from './operations.ts';
import { malformed, packVersioned, unpackVersioned } from './packing.ts';
import { activeMembers, changeRing, checkSameLayout, isRing, type Ring, type RingCommand, settleRing } from './ring.ts';

/** The state of the control machine. */
export interface ControlState {
  /** `null` until the `create` command. */
  ring: Ring | null;
  /** The members that are ready to end the current transition. */
  ready: string[];
  /** The number of writes to strong keys. A key's version is this count after its last write. */
  revision: number;
  readonly keys: Map<string, readonly [value: Value, version: number]>;
}

/** A ring change, or an operation on a strong key. `create` sets the ring if there is none, and returns the current ring. */
export type ControlCommand = { readonly kind: 'create'; readonly ring: Ring } | RingCommand | Operation;
/** A request for the ring, or a `get` of a strong key. Only a linearizable read keeps the `strong` promise. */
export type ControlQuery = { readonly kind: 'ring' } | Extract<Operation, { kind: 'get' }>;
/** The ring after a ring command or query, or the result of an operation. */
export type ControlResult = { readonly kind: 'ring'; readonly ring: Ring } | Result;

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
    create: () => ({ ring: first, ready: [], revision: 0, keys: new Map() }),
    apply,
    query(state, query) {
      const { ring } = state;
      if (ring === null) return notCreated();
      if (query?.kind === 'ring') return { kind: 'ring', ring };
      return query?.kind === 'get' ? operate(state, ring, query) : invalid('a ring or get query', query);
    },
    snapshot({ ring, ready, revision, keys }) {
      const rows = [...keys].map(([key, [value, version]]) => [key, value, version]);
      return packVersioned([ring, ready, revision, rows]);
    },
    restore(data) {
      const [ring, ready, revision, rows] = unpackVersioned(data);
      if (
        (ring !== null && !isRing(ring)) ||
        !isArrayOf(ready, isString) ||
        !isInteger(revision) ||
        !isArrayOf(rows, isRow)
      ) {
        throw malformed('the snapshot has unexpected fields');
      }
      if (ring !== null && first !== null && ring.layout.store !== first.layout.store) {
        const message = `The snapshot belongs to store '${ring.layout.store}', not '${first.layout.store}'.`;
        throw errorOf(failure('TROUPE_DHT_WRONG_RING', message));
      }
      return { ring, ready, revision, keys: new Map(rows.map(([key, value, version]) => [key, [value, version]])) };
    },
  };
}

function apply(state: ControlState, command: ControlCommand): ControlResult {
  if (!isFields(command)) return invalid('a command', command);
  if (command.kind === 'create') {
    if (!isRing(command.ring)) return invalid('a ring from createRing', command.ring);
    state.ring ??= command.ring;
    return checkSameLayout(state.ring.layout, command.ring.layout) ?? { kind: 'ring', ring: state.ring };
  }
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

/** Returns the ring, which is settled if this member was the last to become ready. */
function markReady(state: ControlState, ring: Ring, id: string, epoch: number): Ring {
  if (ring.next === null || epoch !== ring.epoch) return ring;
  const active = activeMembers(ring).map((member): string => member.id);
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
  if (operation.kind === 'delete' || operation.value === null) {
    state.keys.delete(key);
    return { kind: 'written', version: 0 };
  }
  state.keys.set(key, [operation.value, ++state.revision]);
  return { kind: 'written', version: state.revision };
}

function notCreated(): Failure {
  return failure('TROUPE_DHT_UNAVAILABLE', `The store has no ring yet. Submit the 'create' command first.`);
}

function isRow(row: unknown): row is [string, Value, number] {
  return Array.isArray(row) && isString(row[0]) && isValue(row[1]) && isInteger(row[2]);
}

/**
 * Runs a read on the real state, and checks that it changes nothing.
 *
 * A check encodes the state before and after the read. That cost grows with the state, so each handler has a budget of
 * bytes, and its other reads are not checked. The comparison of members finds a change that such a read has made.
 */
import { TroupeError } from '@troupe/protocol';
import { isBuiltIn, isRecord } from '@troupe/protocol/internal';
import { atOnce } from '@troupe/state-machine';
import { damaged, finishScansNow, type TableState } from './table-state.ts';
import { decodeInTurns, prefixOf } from './values.ts';

/** A check covers only this much of a state, or it would hold up heartbeats. It is also the first and the largest budget. */
const CHECK_BYTES_MAX = 2 ** 19;
/** Each read adds this to the budget of its handler. */
const BYTES_PER_READ = 16;
/** The least charge for a check. */
const CHECK_BYTES_MIN = 256;
/** The charge for a state that is too large to check whole, or cannot be encoded. */
const PARTIAL_CHECK_BYTES = 4 * CHECK_BYTES_MAX;

/** By handler. A handler that has changed the state has an infinite budget, and no limit on its checks. */
const budgets = new WeakMap<TableState, Map<string, number>>();
/** The functions that have made a member restart. The new state's checks cover all of it, so that happens only once. */
const damaging = new WeakSet<object>();

/**
 * Returns the result of `read`, and undoes a change if the check has covered the whole state. A change inside a date, a
 * binary or an instance, such as a cached total, is then no error. After a partial check, a change marks the state as
 * `damaged`, and the member restarts from its log.
 *
 * @param code the function of the handler
 * @throws TROUPE_PROTOCOL_HANDLER_FAILED for any other change
 */
export function checkedRead<T>(state: TableState, handler: string, read: () => T, code: object = read): T {
  const byHandler = budgets.get(state) ?? new Map<string, number>();
  budgets.set(state, byHandler);
  const budget = byHandler.get(handler) ?? (damaging.has(code) ? Infinity : CHECK_BYTES_MAX);
  if (budget < 0) {
    byHandler.set(handler, budget + BYTES_PER_READ);
    return read();
  }
  const limit = Math.max(budget, CHECK_BYTES_MAX);
  const { bytes, isWhole } = prefixOf(state.data, limit);
  const cost = isWhole ? Math.max(bytes.length, CHECK_BYTES_MIN) : PARTIAL_CHECK_BYTES;
  byHandler.set(handler, Math.min(budget + BYTES_PER_READ - cost, limit));
  if (bytes.length === 0) return read();
  // A snapshot in progress must not see a change that is then undone.
  if (isWhole) finishScansNow(state);
  const check = (): void => {
    if (areEqual(bytes, prefixOf(state.data, limit).bytes)) return;
    byHandler.set(handler, Infinity);
    const changed = state.data;
    if (!isWhole) {
      const error = changedBy(handler, 'changed the state of a member, which restarts from its log');
      damaging.add(code);
      damaged.set(state, new TroupeError('TROUPE_STATE_DIFFERS', error.message, { kind: 'unavailable' }));
      throw error;
    }
    state.data = atOnce(decodeInTurns(bytes));
    if (!areEqual(structureOf(state.data), structureOf(changed))) throw changedBy(handler, 'tried to change the state');
  };
  try {
    return read();
  } finally {
    check();
  }
}

function changedBy(handler: string, effect: string): TroupeError {
  const message = `The read '${handler}' ${effect}. Move it to 'on', or change a copy, such as the result of toSorted().`;
  return new TroupeError('TROUPE_PROTOCOL_HANDLER_FAILED', message, { kind: 'failed', data: { handler } });
}

function areEqual(a: ArrayLike<unknown>, b: ArrayLike<unknown>): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at] && !Object.is(a[at], b[at])) return false;
  return true;
}

/** Lists the keys and values of all objects, arrays, maps and sets. Each object appears as its number. */
function structureOf(root: unknown): unknown[] {
  const numbers = new Map<unknown, number>([[root, 0]]);
  const list: unknown[] = [];
  for (const value of numbers.keys()) {
    const parts = partsOf(value as object);
    list.push(parts.length);
    for (const part of parts) {
      const isObject = typeof part === 'object' && part !== null;
      if (isObject && !numbers.has(part)) numbers.set(part, numbers.size);
      list.push(isObject, isObject ? numbers.get(part) : part);
    }
  }
  return list;
}

function partsOf(value: object): readonly unknown[] {
  if (Array.isArray(value)) return value;
  if (isBuiltIn(value, Map) || isBuiltIn(value, Set)) return [...value.entries()].flat();
  return isRecord(value) ? Object.entries(value).flat() : [];
}

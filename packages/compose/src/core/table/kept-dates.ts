/**
 * Undoes what a read does to the dates of a state, as in `since.setUTCMonth(since.getUTCMonth() + 1)`. Unlike the check of
 * the whole state, this is cheap enough for every read. The search for dates has a budget, so it finds new ones late.
 */
import { isBuiltIn, isRecord } from '@troupe/protocol/internal';
import { type TableState, writesOf } from './table-state.ts';

/** A search ends at either limit. */
const SEARCH = { values: 2 ** 15, dates: 2 ** 12 } as const;
/** Each read pays for visiting this many values, and the first budget suffices for one search. */
const VALUES_PER_READ = 16;

interface Known {
  data: unknown;
  dates: Date[];
  times: number[];
  /** The number of writes at the last search, and when `times` was filled. */
  searchedAt: number;
  timedAt: number;
  budget: number;
}

const known = new WeakMap<TableState, Known>();

/** @param read must copy its result, which may contain a date of the state */
export function keepingDates<T>(state: TableState, read: () => T): T {
  const { dates, times } = datesOf(state);
  try {
    return read();
  } finally {
    for (let at = 0; at < dates.length; at++) {
      const date = dates[at] as Date;
      if (date.getTime() !== times[at]) date.setTime(times[at] as number);
    }
  }
}

function datesOf(state: TableState): Known {
  let found = known.get(state);
  if (found === undefined) {
    found = { data: undefined, dates: [], times: [], searchedAt: -1, timedAt: -1, budget: SEARCH.values };
    known.set(state, found);
  }
  const writes = writesOf(state);
  const isReplaced = found.data !== state.data;
  found.budget = Math.min(found.budget + VALUES_PER_READ, SEARCH.values);
  if (isReplaced || (found.searchedAt !== writes && found.budget > 0)) {
    found.dates = [];
    found.budget -= search(state.data, found.dates);
    found.data = state.data;
    found.searchedAt = writes;
    found.timedAt = -1;
  }
  if (found.timedAt !== writes) found.times = found.dates.map((date) => date.getTime());
  found.timedAt = writes;
  return found;
}

/** Returns the number of values visited. It skips instances, because a read may change their caches. */
function search(root: unknown, dates: Date[]): number {
  const objects = new Set<object>([[root]]);
  let count = 0;
  for (const object of objects)
    for (const value of valuesOf(object)) {
      if (++count === SEARCH.values || dates.length === SEARCH.dates) return count;
      if (typeof value !== 'object' || value === null) continue;
      if (isBuiltIn(value, Date)) dates.push(value);
      else objects.add(value);
    }
  return count;
}

function valuesOf(object: object): Iterable<unknown> {
  if (Array.isArray(object) || isBuiltIn(object, Map) || isBuiltIn(object, Set)) return object.values();
  return isRecord(object) ? Object.values(object) : [];
}

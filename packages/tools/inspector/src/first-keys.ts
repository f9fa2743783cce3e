/**
 * JavaScript cannot list some keys of an object without listing all of them, which blocks the thread if there are very
 * many. The first keys of such an object are therefore reused, and the larger it is, the more often.
 */

interface FirstKeys {
  readonly keys: readonly string[];
  /** The number of all keys. */
  readonly size: number;
}

/** The keys that one call lists, on average. */
const KEYS_PER_CALL = 10_000;

const listed = new WeakMap<object, FirstKeys & { reuses: number }>();

/** Returns up to `count` keys. Those of a large object may be out of date. */
export function firstKeys(value: object, count: number): FirstKeys {
  const known = listed.get(value);
  if (known !== undefined && known.reuses-- > 0) return known;
  const all = Object.keys(value);
  const first = { keys: all.slice(0, count), size: all.length, reuses: Math.floor(all.length / KEYS_PER_CALL) };
  if (first.reuses > 0) listed.set(value, first);
  return first;
}

/** The fast path of `differenceOf`, for the rows that make up most of a large state. */

/** The most values that one call visits, which also ends a cycle. */
const VALUES_MAX = 128;

/** Whether two values are equal trees of objects, arrays, dates and primitives. False means only that this is not known. */
export function isSmallAndEqual(original: unknown, restored: unknown): boolean {
  try {
    return compare(original, restored, VALUES_MAX) >= 0;
  } catch {
    // A getter has thrown.
    return false;
  }
}

/** Returns how many more values may be visited, or -1. */
function compare(a: unknown, b: unknown, allowed: number): number {
  if (a === b) return allowed - 1;
  if (allowed <= 0 || typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return -1;
  const prototype: unknown = Object.getPrototypeOf(a);
  if (prototype !== Object.getPrototypeOf(b)) return -1;
  if (prototype === Array.prototype) return compareItems(a as unknown[], b as unknown[], allowed - 1);
  if (prototype === Date.prototype ? (a as Date).getTime() !== (b as Date).getTime() : prototype !== Object.prototype)
    return -1;
  // This lists the hidden and symbol keys too, which a snapshot usually loses.
  const keys = Reflect.ownKeys(a);
  let left = allowed - 1;
  let at = 0;
  for (const key in b) {
    if (keys[at++] !== key) return -1;
    left = compare((a as never)[key], (b as never)[key], left);
    if (left < 0) return -1;
  }
  return at === keys.length ? left : -1;
}

function compareItems(a: readonly unknown[], b: readonly unknown[], allowed: number): number {
  if (a.length !== b.length || a.length > allowed || Object.keys(a).length > a.length) return -1;
  let left = allowed;
  for (let at = 0; at < a.length && left >= 0; at++) left = compare(a[at], b[at], left);
  return left;
}

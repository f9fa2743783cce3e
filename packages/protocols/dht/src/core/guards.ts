/** Type guards for data from peers, callers and disks. */

export function isInteger(value: unknown, min = 0, max: number = Number.MAX_SAFE_INTEGER): value is number {
  return Number.isInteger(value) && (value as number) >= min && (value as number) <= max;
}

export function isString(value: unknown): value is string {
  return typeof value === 'string';
}

/** Narrows to an object whose fields have yet to be checked. */
export function isFields<T>(value: unknown): value is Partial<Record<keyof T, unknown>> {
  return typeof value === 'object' && value !== null;
}

/** Unlike `Array.prototype.every`, this also checks the holes of a sparse array. */
export function isArrayOf<T>(value: unknown, isItem: (item: unknown) => item is T): value is T[];
export function isArrayOf(value: unknown, isItem: (item: unknown) => boolean): value is unknown[];
export function isArrayOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  if (!Array.isArray(value)) return false;
  for (let i = 0; i < value.length; i++) if (!isItem(value[i])) return false;
  return true;
}

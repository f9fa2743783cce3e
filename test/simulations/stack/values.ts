/** Stored values. Each has a unique id, which is all that a history records. Some are padded to a large size. */
import type { Settings } from './workload.ts';

const LARGE_EVERY = 23;

/** Returns the value to store for an id. */
export function valueFor(id: number, { largeLength }: Pick<Settings, 'largeLength'>): string {
  return String(id).padEnd(id % LARGE_EVERY === 0 ? largeLength : 0, '.');
}

/** Returns the id of a value that was read, null if there was none, or -1 if no id has exactly this value. */
export function idOf(value: unknown, settings: Pick<Settings, 'largeLength'>): number | null {
  if (value === undefined || value === null) return null;
  const id = Number.parseInt(String(value), 10);
  return value === valueFor(id, settings) ? id : -1;
}

/** The number of consecutive operations that share a set of keys. */
const OPERATIONS_PER_GENERATION = 40;

/** Returns the key with this index for an operation. The keys change over time, which keeps each key's history short. */
export function keyFor(id: number, index: number): string {
  return `k${Math.floor(id / OPERATIONS_PER_GENERATION)}-${index}`;
}

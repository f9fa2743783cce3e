/** The meaning and the size of entries, without the code that members use. */
import type { Column, Entry, Register, Value } from '@troupe/dht';
import { sum } from '../run.ts';

export type Row = readonly [key: string, entry: Entry];

export const isStamped = (entry: Entry): entry is Register => typeof entry[0] === 'number';

/** The later register wins. A sibling survives unless one side has seen and replaced it. */
export function join(a: Entry | null | undefined, b: Entry): Entry {
  if (a == null || a === b) return b;
  if (isStamped(a) && isStamped(b)) {
    if (a[0] !== b[0]) return a[0] > b[0] ? a : b;
    if (a[1] !== b[1]) return a[1] > b[1] ? a : b;
    return b[2] === null ? b : a;
  }
  const columns = [...a, ...b] as Column[];
  return [...new Set(columns.map(([actor]) => actor))].sort().map((actor): Column => {
    const sides = columns.filter((column) => column[0] === actor);
    const [, count, values] = sides.reduce((x, y) => (x[1] >= y[1] ? x : y));
    const replaced = Math.max(...sides.map((side) => side[1] - side[2].length));
    return [actor, count, values.slice(0, count - replaced)];
  });
}

export function liveValues(entry: Entry | null | undefined): Value[] {
  if (entry == null) return [];
  if (isStamped(entry)) return entry[2] === null ? [] : [entry[2]];
  return entry.flatMap(([, , values]) => values);
}

export const isDeleted = (entry: Entry): boolean =>
  isStamped(entry) ? entry[2] === null : entry.every(([, , values]) => values.length === 0);

export const expiresAt = (entry: Entry): number =>
  isStamped(entry) && entry[2] !== null ? (entry[3] ?? Infinity) : Infinity;

function sizeOf(entry: Entry | null): number {
  const actors = entry === null || isStamped(entry) ? 0 : sum(entry, ([actor]) => actor.length);
  return 24 + actors + sum(liveValues(entry), (value) => value.length);
}

export const rowSize = ([key, entry]: readonly [string, Entry | null]): number => key.length + sizeOf(entry);

export function rowsOf({ keys, entries }: { keys: readonly string[]; entries: readonly Entry[] }): Row[] {
  return keys.map((key, i) => [key, entries[i] as Entry]);
}

/** Splits items into chunks. A chunk ends with the item that reaches the limit. */
export function chunksOf<T>(items: readonly T[], limit: number, measure: (item: T) => number): T[][] {
  const chunks: T[][] = [];
  let size = Infinity;
  for (const item of items) {
    if (size >= limit) {
      chunks.push([]);
      size = 0;
    }
    chunks.at(-1)?.push(item);
    size += measure(item);
  }
  return chunks;
}

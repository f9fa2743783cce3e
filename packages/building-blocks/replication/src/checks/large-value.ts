/** Stores bytes that exceed the size of a store's value, as the values `name`, `name@1`, `name@2` and so on. */
import { type LogStore, VOLUME_BOUNDS } from '@troupe/storage';

/** A blob would hold more, but the cores drop all blobs other than their own snapshots. */
const PART_BYTES = VOLUME_BOUNDS.valueBytesMax;
/** It leaves some values for the store's other uses. */
export const LARGE_VALUE_BYTES_MAX = (VOLUME_BOUNDS.valuesMax - 64) * PART_BYTES;

const partName = (name: string, index: number): string => (index === 0 ? name : `${name}@${index}`);

export function readLargeValue(store: LogStore | undefined, name: string): Uint8Array | undefined {
  const parts: Uint8Array[] = [];
  for (let part = store?.get(name); part !== undefined; part = store?.get(partName(name, parts.length)))
    parts.push(part);
  return parts.length === 0 ? undefined : Buffer.concat(parts);
}

/** Replaces all parts in one batch. Null deletes them. */
export function writeLargeValue(store: LogStore | undefined, name: string, bytes: Uint8Array | null): void {
  if (store === undefined) return;
  const values: Record<string, Uint8Array | null> = {};
  for (let index = 0; store.get(partName(name, index)) !== undefined; index++) values[partName(name, index)] = null;
  for (let index = 0; bytes !== null && index * PART_BYTES < bytes.length; index++)
    values[partName(name, index)] = bytes.subarray(index * PART_BYTES, (index + 1) * PART_BYTES);
  if (Object.keys(values).length > 0) store.write({ values });
}

/** A cache entry as the store holds it: the expiry time followed by the encoded value. Entries exist only in memory. */
import type { Value } from '@troupe/dht';

const TIME_BYTES = 8;

/** @param expiresAt in milliseconds on the system's clock, or Infinity */
export function packEntry(value: Value, expiresAt: number): Value {
  if (typeof value === 'string') return `${expiresAt}:${value}`;
  const entry = new Uint8Array(TIME_BYTES + value.length);
  new DataView(entry.buffer).setFloat64(0, expiresAt);
  entry.set(value, TIME_BYTES);
  return entry;
}

export function expiryOf(entry: Value): number {
  if (typeof entry === 'string') return Number(entry.slice(0, entry.indexOf(':')));
  return new DataView(entry.buffer, entry.byteOffset).getFloat64(0);
}

export function payloadOf(entry: Value): Value {
  return typeof entry === 'string' ? entry.slice(entry.indexOf(':') + 1) : entry.subarray(TIME_BYTES);
}

/** Returns the entry unless it is absent or has expired. */
export function unexpired(entry: Value | undefined, now: number): Value | undefined {
  return entry !== undefined && expiryOf(entry) > now ? entry : undefined;
}

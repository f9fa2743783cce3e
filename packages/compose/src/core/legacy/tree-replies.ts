/**
 * The reply to a write on PBFT that lacks `keepsGraph`, as the calls of earlier releases may. A checkpoint includes recent
 * replies, and replicas compare its bytes, so a replay must give the same form.
 */
import { instanceParts, isInstance } from '@troupe/protocol';
import { plainCopy } from '@troupe/state-machine';
import type { Packed } from '../packing.ts';
import { encode } from '../table/values.ts';

/** Like `pack`, but plain data loses its shared objects and holes. @throws TROUPE_NOT_PLAIN_DATA */
export function packAsTree(value: unknown, root: string): Packed {
  const plain = plainCopy(value);
  return plain === null || holdsBuffer(value) ? encode(value, root) : plain;
}

/** A plain copy would turn a Buffer into a Uint8Array. */
function holdsBuffer(plain: unknown): boolean {
  if (typeof plain !== 'object' || plain === null) return false;
  if (ArrayBuffer.isView(plain)) return 'readUInt8' in plain;
  if (Array.isArray(plain)) return plain.some(holdsBuffer);
  if (plain instanceof Map || plain instanceof Set) return [...plain].some(holdsBuffer);
  return isInstance(plain) ? holdsBuffer(instanceParts(plain).data) : Object.values(plain).some(holdsBuffer);
}

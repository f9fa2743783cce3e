/**
 * The reply to a write as release 0.7 packs it. A checkpoint of PBFT includes recent replies, and replicas compare its
 * bytes, so this form is used until every replica runs a later release.
 */
import { instanceParts, isInstance } from '@troupe/protocol';
import { plainCopy } from '@troupe/state-machine';
import { encode, type pack } from '../table/values.ts';

/** Like `pack`, but plain data loses its shared objects and holes. @throws TROUPE_NOT_PLAIN_DATA */
export function packAsTree(value: unknown, root: string): ReturnType<typeof pack> {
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

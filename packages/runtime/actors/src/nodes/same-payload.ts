import { isSameValue, type ReferenceIdentity } from '@troupe/codec';
import { EntityAddress } from './entity-address.ts';

/** A node has one ref for each actor, so only the refs of entities need a rule. */
const ENTITY_REFS: ReferenceIdentity = {
  is: (value) => value instanceof EntityAddress,
  encode: (value) => [(value as EntityAddress).definition.name, (value as EntityAddress).key],
};

/** Like the codec's `isSameValue`, for values that may hold refs. */
export const isSamePayload = (a: unknown, b: unknown): boolean => isSameValue(a, b, ENTITY_REFS);

import { compareIds, TroupeError } from '@troupe/protocol';
import { invalidArgument } from './arguments.ts';

/** A server, node or shard that owns keys. Where a member is expected, a string stands for `{ id }`. */
export interface RingMember {
  readonly id: string;
  /**
   * The member's share of the keys is proportional to its weight.
   * @default 1
   */
  readonly weight?: number | undefined;
  /** A failure domain, such as a rack. A member without a zone counts as the only member of its own zone. */
  readonly zone?: string | undefined;
}

/** A validated member. */
export interface WeightedMember extends RingMember {
  readonly weight: number;
}

/** Validates and copies the members. Sorts them by id, so that placement does not depend on their order. */
export function sortedMembers(members: Iterable<string | RingMember>): readonly WeightedMember[] {
  if (typeof members !== 'object' || typeof members?.[Symbol.iterator] !== 'function')
    throw invalidArgument('a list of members', members);
  const sorted = Array.from(members, validated).sort((a, b) => compareIds(a.id, b.id));
  const duplicate = sorted.find(({ id }, index) => id === sorted[index + 1]?.id);
  if (duplicate !== undefined) {
    const { id } = duplicate;
    const message = `The member id '${id}' occurs twice. Give each member its own id.`;
    throw new TroupeError('TROUPE_RING_DUPLICATE_MEMBER', message, { data: { id } });
  }
  return Object.freeze(sorted);
}

function validated(member: string | RingMember): WeightedMember {
  const { id, weight = 1, zone }: Partial<RingMember> = typeof member === 'string' ? { id: member } : (member ?? {});
  if (typeof id !== 'string' || id === '') throw invalidArgument('a member id that is a non-empty string', id);
  if (!Number.isFinite(weight) || weight <= 0) throw invalidArgument(`a positive weight for '${id}'`, weight);
  if (zone === undefined) return Object.freeze({ id, weight });
  if (typeof zone !== 'string') throw invalidArgument(`a zone that is a string for '${id}'`, zone);
  return Object.freeze({ id, weight, zone });
}

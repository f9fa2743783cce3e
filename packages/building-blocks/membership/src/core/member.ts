/** The record that members gossip about each other, and the order that decides between two such records. */
import { compareIds, type NodeId } from '@troupe/protocol';

/** In order of precedence: at the same incarnation, a later status overrides an earlier one. */
const STATUSES = ['joining', 'active', 'suspect', 'failed', 'left'] as const;

/** The state of a member. `failed` and `left` are not final: a member that returns becomes `active` again. */
export type MemberStatus = (typeof STATUSES)[number];

/** The part of a member's record that the application sets. */
export interface Profile {
  /** The member's function, such as `'worker'`. Empty if it has none. */
  readonly role: string;
  readonly metadata: Readonly<Record<string, string>>;
}

/** An immutable record of one member. */
export interface Member extends Profile {
  readonly id: NodeId;
  readonly status: MemberStatus;
  /** Only the member itself raises this number. It is 0 for a configured member that has never been seen. */
  readonly incarnation: number;
  /** 0 for founding members, higher for later ones, and null until admission. It survives restarts. */
  readonly joinOrder: number | null;
}

/** The maximum length of an id, a role or a cluster name, in UTF-16 code units. */
export const NAME_LENGTH_MAX = 128;
/** The maximum total length of a member's metadata keys and values, in UTF-16 code units. */
export const METADATA_LENGTH_MAX = 1024;
/** The maximum number of records in a view, including members that left. Further members are ignored. */
export const MEMBERS_MAX = 10_000;

/** Returns whether the member is joining, active or suspect. */
export function isLive({ status }: Member): boolean {
  return status !== 'failed' && status !== 'left';
}

/** Returns whether `next` replaces `known`. @paper SWIM §4.2 */
export function overrides(next: Member, known: Member): boolean {
  if (next.incarnation !== known.incarnation) return next.incarnation > known.incarnation;
  if (next.status !== known.status) return STATUSES.indexOf(next.status) > STATUSES.indexOf(known.status);
  // Of a founder that has never been seen, only the other founders know that it is one.
  return known.joinOrder === null && next.joinOrder !== null;
}

export function isSameRecord(a: Member, b: Member): boolean {
  if (a === b) return true;
  if (a.incarnation !== b.incarnation || a.status !== b.status || a.role !== b.role || a.joinOrder !== b.joinOrder)
    return false;
  const keys = Object.keys(a.metadata);
  return keys.length === Object.keys(b.metadata).length && keys.every((key) => a.metadata[key] === b.metadata[key]);
}

/** Returns the admitted member that joined first. The lowest id wins a tie. */
export function oldestOf(members: readonly Member[]): Member | undefined {
  let oldest: Member | undefined;
  for (const member of members) {
    if (member.joinOrder === null) continue;
    if (oldest === undefined || (member.joinOrder - (oldest.joinOrder ?? 0) || compareIds(member.id, oldest.id)) < 0)
      oldest = member;
  }
  return oldest;
}

export function isName(value: unknown): value is NodeId {
  return isRole(value) && value !== '';
}

export function isRole(value: unknown): value is string {
  return typeof value === 'string' && value.length <= NAME_LENGTH_MAX;
}

export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

export function isMetadata(value: unknown): value is Profile['metadata'] {
  if (typeof value !== 'object' || value === null) return false;
  const prototype = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype && prototype !== null) return false;
  let length = 0;
  for (const [key, text] of Object.entries(value)) {
    if (typeof text !== 'string') return false;
    length += key.length + text.length;
  }
  return length <= METADATA_LENGTH_MAX;
}

export function isMember(value: unknown): value is Member {
  const { id, status, incarnation, joinOrder, role, metadata } = (value ?? {}) as Partial<Member>;
  return (
    isName(id) &&
    STATUSES.includes(status as MemberStatus) &&
    isCount(incarnation) &&
    (joinOrder === null || isCount(joinOrder)) &&
    isRole(role) &&
    isMetadata(metadata)
  );
}

/**
 * Derives the members of a cluster of processes from `system.cluster`'s view. A process that is out of contact is suspect
 * while the view lists it, and has failed when it is evicted. All processes that read the view therefore fail over together.
 */
import type { ClusterView } from '@troupe/actors';
import { compareIds, type NodeId } from '@troupe/protocol';
import { type Member, type MemberStatus, type Profile, type Resolver, survives } from '../index.ts';

/** What a member reports about itself. */
export interface Announcement {
  readonly member: Member;
  /** The incarnation of its process in the cluster's view, once it is listed there. */
  readonly life: string | undefined;
  /** Set if another member reports this, after `remove`. */
  readonly isRemoval?: boolean;
}

/** What one member knows. */
export interface ProcessTable {
  /** The listed processes. Only they count for the split-brain resolver. */
  readonly founders: readonly string[];
  readonly resolver: Resolver | null;
  cluster: ClusterView;
  own: Announcement;
  readonly others: Map<string, Announcement & { readonly isInContact: boolean }>;
}

export function unseenMember(id: string, status: MemberStatus, profile: Partial<Profile> = {}): Member {
  const { role = '', metadata = {} } = profile;
  return { id: id as NodeId, status, incarnation: 0, joinOrder: null, role, metadata };
}

/** Returns the member's own announcement for the current view. It is active only while the view lists its process. */
export function admitted({ founders, cluster, own }: ProcessTable): Announcement {
  const { id, status, incarnation, joinOrder } = own.member;
  const life = cluster.members.find(({ process }) => process === id)?.incarnation;
  if (status === 'left' || (life !== undefined) === (status === 'active')) return own;
  if (life === undefined) return { ...own, member: { ...own.member, status: 'joining' } };
  const order = joinOrder ?? (founders.includes(id) ? 0 : cluster.number);
  return { life, member: { ...own.member, status: 'active', incarnation: incarnation + 1, joinOrder: order } };
}

/** Returns all members sorted by id, and whether this one may serve. */
export function membersOf(table: ProcessTable): { readonly members: Member[]; readonly serving: boolean } {
  const { founders, resolver, cluster, own, others } = table;
  const lives = new Set(cluster.members.map(({ incarnation }) => incarnation));
  const known = [...others.values()].map(({ member, life, isInContact }): Member => {
    if (isInContact || member.status === 'left') return member;
    return { ...member, status: life !== undefined && lives.has(life) ? 'suspect' : 'failed' };
  });
  const unseen = founders.filter((id) => id !== own.member.id && !others.has(id));
  const members = [own.member, ...known, ...unseen.map((id) => unseenMember(id, 'failed'))];
  members.sort((a, b) => compareIds(a.id, b.id));
  // A founder that has left still counts for the other side, where it may have started again.
  const voters = members.filter(({ id }) => founders.includes(id)).map((member) => ({ ...member, joinOrder: 0 }));
  const { ours = [], theirs = [] } = Object.groupBy(voters, ({ status }) => (status === 'active' ? 'ours' : 'theirs'));
  return {
    members,
    serving: own.member.status === 'active' && (resolver === null || survives(resolver, ours, theirs)),
  };
}

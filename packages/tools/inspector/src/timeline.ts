/** Remembers the recent roles and leaders of a group, so that an election stays visible. It runs in the page. */

import type { Group, Member } from './answers.ts';

/** How long roles are remembered, in milliseconds. */
export const WINDOW = 30_000;
const ELECTIONS_MAX = 4;

export type Term = Pick<Member, 'epoch' | 'term'>;

/** PBFT's views start again at 0 in each epoch. */
const compare = (a: Term, b: Term): number => (a.epoch ?? 0) - (b.epoch ?? 0) || (a.term ?? 0) - (b.term ?? 0);

const isLeader = ({ role }: Member): boolean => role === 'leader' || role === 'primary';

export class Timeline {
  /** For each member, the times at which its role changed. It has no role while the group does not list it. */
  readonly roles: Map<string, { readonly at: number; readonly role: string | undefined }[]> = new Map();
  /** The latest comes first. */
  elections: (Member & { readonly at: number })[] = [];
  leader: Member | undefined;

  add({ members }: Pick<Group, 'members'>, at: number): void {
    const current = new Map(members.map(({ id, role }) => [id, role]));
    for (const id of new Set([...this.roles.keys(), ...current.keys()])) {
      const role = current.get(id);
      const changes = this.roles.get(id) ?? [];
      if (changes.at(-1)?.role !== role) changes.push({ at, role });
      while ((changes[1]?.at ?? at) < at - WINDOW) changes.shift();
      if (changes.length === 1 && role === undefined) this.roles.delete(id);
      else this.roles.set(id, changes);
    }
    // A former leader may not know yet that it has been replaced.
    const newestFirst = members.toSorted((a, b) => compare(b, a));
    const [newest] = newestFirst;
    // A term falls only if the group was started again without its data.
    if (newest !== undefined && members.every((member) => member.term !== undefined))
      this.elections = this.elections.filter((each) => compare(each, newest) <= 0);
    this.leader = newestFirst.find((member) => isLeader(member) && member.epoch === newest?.epoch);
    const [last] = this.elections;
    if (this.leader !== undefined && (last === undefined || compare(this.leader, last) > 0))
      this.elections = [{ ...this.leader, at }, ...this.elections].slice(0, ELECTIONS_MAX);
  }
}

/**
 * Keeps the voters of a store across processes among its members. The group has as many voters as `processes` lists, up to
 * five. Further members only fill vacancies, so a process that comes and goes never weakens the majority.
 */
import type { NodeId } from '@troupe/protocol';
import { CHANGE_TIMEOUT, findMembers } from '@troupe/service-kit';
import { activeMembers, findMember, type Ring } from '../index.ts';
import { type ControlHandle, groupName } from './actors.ts';
import { VOTERS_MAX } from './control-group.ts';
import type { StoreContext } from './controller.ts';

const ADDING = { timeout: CHANGE_TIMEOUT } as const;
const REMOVING = { timeout: 10_000 } as const;

export class ProcessVoters {
  /** Whether this process is becoming a voter. */
  isJoining = false;
  /** The number of voters that the group lacked when it was last reconciled. */
  vacancies = 0;
  readonly #store: StoreContext;
  readonly #raft: ControlHandle;
  readonly #self: NodeId;

  constructor(store: StoreContext, raft: ControlHandle) {
    this.#store = store;
    this.#raft = raft;
    this.#self = store.host.process as NodeId;
  }

  /**
   * Adds or stops this process's voter, and removes the voters that have left the ring. Calls must not overlap.
   *
   * @returns whether nothing was left to do
   */
  async reconcile(ring: Ring): Promise<boolean> {
    const self = this.#self;
    const group = this.#raft.memberGroup;
    const roles = await group.list({});
    const hasLog = (await this.#raft.roster.running(self)) !== undefined;
    // A voter that has lost its log has forgotten its votes, so it must join as a new one.
    if (roles.has(self) !== hasLog) {
      this.isJoining = !hasLog;
      await this.#remove(self);
      roles.delete(self);
    }
    const members = (ring.next ?? ring.members).map(({ id }) => id);
    const others = members.filter((id) => roles.get(id) !== 'voter');
    const wanted = Math.min(VOTERS_MAX, this.#store.settings.firstRing.members.length, members.length);
    this.vacancies = Math.max(0, wanted - (members.length - others.length));
    const running = await findMembers(this.#store.host, groupName(this.#store.settings.name));
    const successors = this.#ranked(others.filter((id) => running.has(id))).slice(0, this.vacancies);
    this.isJoining = successors.includes(self);
    const departed = [...roles.keys()].filter((id) => findMember(activeMembers(ring), id) === undefined);
    const voting = await findMembers(this.#store.host, { protocol: 'raft', group: group.name });
    // A voter that still runs helps the majority until its successor votes.
    for (const id of departed) if (successors.length === 0 || !voting.has(id as NodeId)) await this.#remove(id);
    if (this.isJoining) {
      await group.add(self, ADDING);
      this.isJoining = false;
      this.vacancies--;
    } else if (roles.get(self) === 'learner') await this.#remove(self);
    const voters = members.filter((id) => !others.includes(id));
    const isSurplus = this.#isSurplus(voters);
    if (isSurplus && voters.every((id) => voting.has(id))) await this.#remove(self);
    return this.vacancies === 0 && departed.length === 0 && !isSurplus;
  }

  async has(id: string): Promise<boolean> {
    return (await this.#raft.memberGroup.list({})).has(id);
  }

  /**
   * Two processes can fill the same vacancy, as when a founder returns while its successor is being added. The last in
   * rank then gives up its vote. A restart with a shorter list does not shrink the group below its founding size.
   */
  #isSurplus(voters: readonly NodeId[]): boolean {
    const listed = Math.max(this.#store.settings.firstRing.members.length, this.#store.files?.founders?.length ?? 0);
    return this.#ranked(voters).slice(Math.min(VOTERS_MAX, listed)).at(-1) === this.#self;
  }

  /** Listed processes come first. */
  #ranked(ids: readonly NodeId[]): NodeId[] {
    const listed = ids.filter((id) => findMember(this.#store.settings.firstRing.members, id) !== undefined);
    return [...new Set([...listed, ...ids])];
  }

  async #remove(id: string): Promise<void> {
    await this.#raft.memberGroup.remove(id, REMOVING);
    if (id === this.#self) await this.#store.files?.deleteVoter(id);
  }
}

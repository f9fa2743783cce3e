/** The member actors of a handle: those that it started and will stop, and those that it found running. */

import { memberName, type OwnedRef } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import type { GroupEvents } from '@troupe/replication';
import { saveAtStop } from '@troupe/replication/internal';
import { type Cancel, type ClientHost, type Lifetime, type MemberRole, watchMembers } from '@troupe/service-kit';
import { RecordKeeper } from '@troupe/service-kit/internal';
import type { LogPosition, RaftReply } from '../index.ts';
import type { RaftEvent } from './client/listener.ts';
import type { MemberRef, Members } from './client/members.ts';
import { groupName, type Launcher, type LaunchPlan } from './launcher.ts';
import { volumes } from './store/locations.ts';
import { positionOf } from './store-age.ts';

/** How long a member may take to load its store. @units milliseconds */
export const LOAD_MILLISECONDS = 60_000;
/** How long a change waits for a new member's load to fail. @units milliseconds */
const FAILED_LOAD_MILLISECONDS = 1_000;
const POSITION_MILLISECONDS = 2_000;

/** Everything that a handle is created with. */
export interface HandleParts {
  readonly lifetime: Lifetime;
  readonly machine: LaunchPlan['machine'];
  readonly probesSlowLeader: boolean;
  readonly events: GroupEvents<RaftEvent>;
  readonly launcher: Launcher | undefined;
}

export class MemberActors {
  private readonly parts: HandleParts;
  private readonly host: ClientHost;
  readonly members: Members;
  /** The members that stop when the handle closes. */
  private readonly owned = new Map<NodeId, OwnedRef<never>>();
  /** The members that are registered with the receptionist now. */
  private listed: ReadonlyMap<NodeId, MemberRef> = new Map();
  /** The members that were started from an outdated list. On threads, the group's record does not name them. */
  readonly removed = new Set<NodeId>();
  /** Called after this handle has started a member. */
  readonly startListeners = new Set<(id: NodeId, node: string) => void>();
  /** Called after a member has been stopped, because its store does not match the group. */
  onRejected: ((id: NodeId) => void) | undefined;
  private readonly subscriptions: readonly Cancel[];

  constructor(parts: HandleParts, members: Members) {
    const { host, name } = parts.lifetime;
    this.parts = parts;
    this.host = host;
    this.members = members;
    // A member whose node restarts remembers only the listener that it was spawned with. Only the main node gets node-up
    // events. Other nodes learn of the restart when the member registers again.
    const resubscribe = (): void => {
      for (const id of members.ids)
        if (this.owned.get(id) !== members.find(id) && !this.isGone(id)) this.subscribeTo(id);
    };
    this.subscriptions = [
      host.onNodeUp(resubscribe),
      watchMembers<MemberRef>(host, groupName(name), (found) => {
        this.listed = found;
        // Another handle has replaced the member, and keeps its record now.
        for (const [id, ref] of found)
          if (!host.isRemote(ref) && this.owned.has(id) && this.owned.get(id) !== (ref as unknown))
            void this.record.stopped(id);
        const remote = [...found].filter(([, ref]) => host.isRemote(ref));
        for (const [id, ref] of remote) members.add(id, ref);
        resubscribe();
        // Members report only later changes to a new subscriber.
        if (remote.length > 0) members.findLeader();
      }),
    ];
    members.onLeader((leader) => this.discover([leader]));
  }

  /** Undefined if this handle cannot start members. */
  get launcher(): Launcher | undefined {
    return this.parts.launcher;
  }

  /** Whether each member runs in a process of its own. */
  get spansProcesses(): boolean {
    return this.launcher?.isClustered ?? this.members.ids.some((id) => this.host.isRemote(this.members.ref(id)));
  }

  /** The record of the group. A handle without a launcher has no store, and only consults the members' processes. */
  get record(): RecordKeeper {
    if (this.launcher !== undefined) return this.launcher.record;
    const placement = { members: [], isClustered: this.spansProcesses };
    const plan = { ...groupName(this.parts.lifetime.name), placement, locate: () => null, errors: volumes.errors };
    return new RecordKeeper(this.host, plan);
  }

  /** Begins to keep the record of a member that this handle has started, and that has loaded its store. */
  async keepRecord(id: NodeId): Promise<void> {
    const ref = this.owned.get(id);
    if (ref === undefined) return;
    await this.record.started(id, {
      position: async () => positionOf(await this.members.statusOf(id, POSITION_MILLISECONDS)),
      stop: async () => {
        await ref[Symbol.asyncDispose]();
        this.onRejected?.(id);
      },
    });
  }

  /** Starts a member while the group runs. A slow load continues in the background. @throws (rejects) TROUPE_STORAGE_FAILED */
  async startLater(id: NodeId, systemNode: string, joinedAfter?: LogPosition): Promise<void> {
    await this.start(id, systemNode, joinedAfter);
    void this.members.ask(id, { kind: 'status' }, LOAD_MILLISECONDS).then(async ({ kind }) => {
      if (kind === 'replied') await this.keepRecord(id);
    });
    await this.members.statusOf(id, FAILED_LOAD_MILLISECONDS).catch(async (error: unknown) => {
      if (!isTroupeError(error, 'TROUPE_STORAGE_FAILED')) return;
      // The member does not retry. It stops, so that a repeated change starts it again.
      await this.stop(id);
      throw error;
    });
  }

  /** Starts a new member with an empty store. */
  async startJoining(id: NodeId, systemNode: string, role: MemberRole, joinedAfter: LogPosition): Promise<void> {
    await (this.parts.launcher as Launcher).makeStore(id, role, joinedAfter);
    await this.startLater(id, systemNode, joinedAfter);
  }

  async start(id: NodeId, systemNode: string, joinedAfter?: LogPosition): Promise<void> {
    const ref = await (this.parts.launcher as Launcher).startMember(
      id,
      systemNode,
      this.parts.events.listener,
      joinedAfter,
    );
    this.owned.set(id, ref);
    this.removed.delete(id);
    this.members.add(id, ref as unknown as MemberRef);
    for (const listener of this.startListeners) listener(id, systemNode);
  }

  /** The node of each member that this handle has started. */
  get started(): Map<NodeId, string> {
    return new Map([...this.owned].map(([id, ref]) => [id, ref.node]));
  }

  /** Adds a member that is already running. It keeps running when this handle closes. */
  adopt(id: NodeId, ref: MemberRef): void {
    this.members.add(id, ref);
    this.subscribeTo(id);
  }

  /**
   * Adopts members that another handle has started, possibly under the name of a stopped one. It is called for every new
   * configuration as well as every new leader: if another handle replaces all members one by one, the last member that this
   * handle knows never reports a new leader.
   */
  discover(ids: readonly NodeId[]): void {
    for (const id of ids)
      this.running(id).then(
        (ref) => {
          if (ref !== undefined && this.members.isOpen && ref !== this.members.find(id)) this.adopt(id, ref);
        },
        () => {},
      );
  }

  /** Looks a member up by name. Another handle may have started or stopped it. */
  running(id: NodeId): Promise<MemberRef | undefined> {
    return this.host.whereis<MemberRef>(memberName(this.parts.lifetime.name, id));
  }

  /** Whether a member of another process has stopped or is out of reach. */
  private isGone(id: NodeId): boolean {
    return this.host.isRemote(this.members.ref(id)) && !this.listed.has(id);
  }

  private subscribeTo(id: NodeId): void {
    this.parts.events.subscribeTo(this.members.ref(id));
  }

  async stop(id: NodeId): Promise<void> {
    // A lost member may never have run in this system.
    const ref = (this.members.find(id) ?? (await this.running(id))) as OwnedRef<unknown> | undefined;
    this.owned.delete(id);
    await this.launcher?.record.stopped(id);
    // A member in another process stops when that process closes its handle.
    if (ref !== undefined && !this.host.isRemote(ref)) await ref[Symbol.asyncDispose]();
    // Forget it only now. Earlier, a follower could still name it as leader, and `discover` would adopt it again.
    this.members.delete(id);
  }

  /** Forgets a member that another handle has stopped. */
  forget(id: NodeId): void {
    void this.launcher?.record.stopped(id);
    this.owned.delete(id);
    this.members.delete(id);
  }

  /** Makes the members that this handle starts save their states before they stop. */
  saveAtStop(): void {
    if (!this.launcher?.savesAtStop) return;
    const { members, owned, parts, record } = this;
    // A removed member receives nothing from the leader, so it can neither replay its log nor catch up.
    const isMember = (id: NodeId): boolean => !this.removed.has(id) && record.intentOf(id) !== 'removed';
    const started = {
      ids: () => members.ids.filter(isMember),
      local: () => [...owned.keys()].filter(isMember),
      find: (id: string) => members.find(id as NodeId),
    };
    saveAtStop(parts.lifetime, started, async (ask, position) => {
      const reply = await ask<RaftReply>({ kind: 'take-snapshot' });
      // The request may have joined an earlier snapshot.
      return reply?.kind === 'snapshot-taken' && (reply.lastIncludedIndex >= position || undefined);
    });
  }

  /** Stops the members that this handle started. */
  async end(): Promise<void> {
    for (const cancel of this.subscriptions) cancel();
    const { host, launcher } = this;
    // They are the owner's children, and have stopped with it.
    if (host.isEnded) return;
    await launcher?.record.close();
    // Let lagging followers receive and write the last entries, so that any one store is enough for `recover`.
    const lag = launcher?.storeLagMilliseconds ?? 0;
    if (this.owned.size > 0 && lag > 0) await host.sleep(2 * lag).catch(() => {});
    await Promise.all([...this.owned.values()].map((ref) => ref[Symbol.asyncDispose]()));
  }
}

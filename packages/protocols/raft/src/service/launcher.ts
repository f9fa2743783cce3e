/** Creates the stores of members and spawns their actors. Only a handle that knows the group's storage has a launcher. */

import { memberName, type OwnedRef, optionInvalid, type Ref } from '@troupe/actors';
import { isTroupeError, type NodeId, type Ticks, type TroupeError } from '@troupe/protocol';
import { restoredPages } from '@troupe/replication/internal';
import {
  type ClientHost,
  type GroupName,
  type Lifetime,
  locationOf,
  type MemberRole,
  type Placement,
  type PreparedGroup,
  prepareGroup,
  type RestorePlan,
  replaceOrigin,
  type StorageOption,
  type StoreLocation,
  spawnMember,
} from '@troupe/service-kit';
import { type RecordKeeper, warnOfUnusedStores } from '@troupe/service-kit/internal';
import { runsUserCode } from '@troupe/state-machine/internal';
import type { Volume } from '@troupe/storage';
import { type LogPosition, RAFT_DEFAULTS } from '../index.ts';
import { createStores, firstRecords, makeJoining } from './bootstrap.ts';
import type { RaftDefinition } from './define-raft.ts';
import { beginJoin, finishJoin, isHalfCreated, joiningRole } from './store/join-markers.ts';
import { isLost, volumes } from './store/locations.ts';
import { isUnused, memberStore, RaftStore } from './store/raft-store.ts';
import { beginReplacement, finishReplacement, isBeingReplaced, markReplacement } from './store/replaced-stores.ts';
import { leadersAhead, remoteStatuses } from './store-age.ts';

export const groupName = (group: string): GroupName => ({ protocol: 'raft', group });

/** The validated options of `start`. */
export interface LaunchPlan {
  readonly machine: RaftDefinition<never, never, never, unknown>;
  readonly placement: Placement;
  readonly storage: StorageOption;
  readonly acceptMachine: boolean;
  readonly restore?: RestorePlan | undefined;
  /** With `processes`, the option `node`. */
  readonly node?: string | undefined;
  /** The nodes of the listed members that do not start, because their stores are incomplete. */
  readonly leftOut?: ReadonlyMap<NodeId, string>;
}

export class Launcher {
  /** How far the store of a follower outside the thrifty quorum may lag. */
  readonly storeLagMilliseconds: number;
  readonly plan: LaunchPlan;
  private readonly host: ClientHost;
  private readonly name: string;
  private readonly prepared: PreparedGroup;
  private readonly thriftyTicks: Ticks;
  /** The members whose join this handle has begun and not finished, with their roles. */
  private readonly joining = new Map<NodeId, MemberRole>();

  private constructor({ host, name }: Lifetime, plan: LaunchPlan, prepared: PreparedGroup) {
    const { machine, placement, storage } = plan;
    this.host = host;
    this.name = name;
    this.plan = plan;
    this.prepared = prepared;
    // Thrifty replication saves syncs and thread wake-ups, which pays only when the members share a machine.
    const isOnDisk = storage !== 'memory';
    const isThrifty = !placement.isClustered && (isOnDisk || new Set(placement.local.values()).size > 1);
    this.thriftyTicks =
      machine.settings.raft?.thriftyTicks ?? (isThrifty ? machine.thriftyTicksOnDisk : RAFT_DEFAULTS.thriftyTicks);
    this.storeLagMilliseconds = isOnDisk ? this.thriftyTicks * machine.settings.tickMilliseconds : 0;
  }

  /**
   * Creates or checks the stores.
   *
   * @param isStarting whether the caller will start this process's members
   */
  static async prepare(lifetime: Lifetime, plan: LaunchPlan, isStarting: boolean): Promise<Launcher> {
    const { machine, placement, storage, restore } = plan;
    const prepared = await prepareGroup(lifetime.host, {
      ...groupName(lifetime.name),
      placement: isStarting ? placement : { ...placement, local: new Map() },
      storage: isStarting || storage === 'memory' ? storage : { directory: storage.directory },
      volumes,
      openVolume: machine.settings.openVolume,
      restore,
      record: {
        machine: { version: machine.version, isAccepted: plan.acceptMachine, code: 'TROUPE_RAFT_OTHER_MACHINE' },
        joinedAfter: (location) => readJoinIndex(lifetime.host, location),
      },
      async createStores(locations, origin, { disk }) {
        const snapshot = await restoredPages(lifetime.host, machine.stateMachine, restore);
        const first = snapshot && { records: firstRecords(snapshot, placement.members), machine: machine.version };
        await createStores(locations, placement.members, { disk, origin, ...first });
      },
    });
    return new Launcher(lifetime, plan, lifetime.own(prepared));
  }

  get record(): RecordKeeper {
    return this.prepared.record;
  }

  /** Whether the store of a member has been found to be an older copy. */
  isOutdated(self: NodeId): boolean {
    return this.record.rejectionOf(self)?.code === 'TROUPE_GROUP_STORE_OUTDATED';
  }

  /**
   * Returns why the store of a stopped member does not match the group. It is `unfinished` if a rejoin was killed before it
   * superseded the member's former store. The member itself reports an unreadable store.
   */
  async checkStore(self: NodeId): Promise<TroupeError | 'unfinished' | undefined> {
    const { host, record } = this;
    const location = this.inspectable(self);
    const isSuspect = record.lacksStamp(self) || this.isOutdated(self);
    const hasEvidence = this.isClustered || record.positionOf(self) > 0 || isSuspect;
    if (location === undefined || !hasEvidence) return undefined;
    const log = await volumes
      .on(host.disk)
      .use(location, undefined, (volume) => ({ lastIndex: memberStore(volume).lastIndex, isBlank: isBlank(volume) }))
      .catch((error: unknown) => (isTroupeError(error, 'TROUPE_STORAGE_LOCKED') ? Promise.reject(error) : undefined));
    if (log === undefined) return undefined;
    if (log.isBlank && (await joiningRole(host.disk, location)) === undefined)
      return isSuspect ? 'unfinished' : undefined;
    const statuses = this.isClustered ? await remoteStatuses(host, groupName(this.name)) : [];
    const witnesses = log.lastIndex < record.positionOf(self) ? [self] : leadersAhead(statuses, self, log.lastIndex);
    if (witnesses.length > 0) await record.markOutdated(location, witnesses);
    return record.rejectionOf(self);
  }

  /** Returns the node for a joining member that specifies none. */
  nodeOf(self: NodeId): string {
    const { isClustered, local } = this.plan.placement;
    return isClustered ? (local.get(self) ?? this.host.node) : self;
  }

  /** Whether members take a snapshot before they stop. With snapshots turned off, a machine need not implement them. */
  get savesAtStop(): boolean {
    const { machine, storage } = this.plan;
    return storage !== 'memory' && machine.settings.raft?.snapshotEntries !== 0 && runsUserCode(machine.stateMachine);
  }

  get isClustered(): boolean {
    return this.plan.placement.isClustered;
  }

  /** Like `nodeOf`, but a member keeps the node that the options give it. */
  placedNodeOf(self: NodeId): string {
    const { placement, leftOut, node } = this.plan;
    return placement.local.get(self) ?? leftOut?.get(self) ?? node ?? this.nodeOf(self);
  }

  /** @throws TROUPE_OPTION_INVALID, TROUPE_NODE_UNKNOWN */
  mustBeStartable(self: NodeId, node: string = this.placedNodeOf(self)): void {
    this.prepared.locate(self);
    this.host.isUp(node);
  }

  /** Returns why a stopped member must join the group before it can run, or undefined if it need not. */
  async reasonToJoin(self: NodeId): Promise<'lost' | 'interrupted' | undefined> {
    const location = this.inspectable(self);
    if (location === undefined) return undefined;
    if (this.isOutdated(self) || (await isHalfCreated(this.host.disk, location))) return 'lost';
    const isEmpty = await volumes
      .on(this.host.disk)
      .use(location, undefined, isBlank)
      .catch((error: unknown) => (isLost(error) ? 'lost' : Promise.reject(error)));
    if (isEmpty !== 'lost' && (await this.joiningAs(self, false)) !== undefined) return 'interrupted';
    return isEmpty === false ? undefined : 'lost';
  }

  /** Whether a stopped voter has lost its data. @throws (rejects) TROUPE_RAFT_FOREIGN_STORE */
  async hasLostData(self: NodeId): Promise<boolean> {
    if (this.plan.storage === 'memory') return true;
    await this.record.check([self]);
    const fault = await this.checkStore(self);
    if (fault instanceof Error && !this.isOutdated(self)) throw fault;
    return (await this.reasonToJoin(self)) === 'lost';
  }

  /** Moves the store of a former member out of the way. It is never deleted. After a kill, the next start continues. */
  async moveStoreAway(self: NodeId): Promise<void> {
    const location = this.inspectable(self);
    if (location === undefined) return;
    const { disk } = this.host;
    // `beginJoin` deletes a store that has never run.
    if ((await disk.exists(location.path)) && !(await isHalfCreated(disk, location)))
      await beginReplacement(this.host, location);
    else if ((this.record.intentOf(self) ?? 'member') !== 'member') await markReplacement(disk, location);
  }

  /** @throws TROUPE_OPTION_INVALID if the member belongs in another process */
  mustBeLocal(self: NodeId): void {
    const { process } = this.host;
    if (this.plan.placement.isClustered && self !== process)
      throw optionInvalid('the member to join', `'${process}', because each process starts its own member`, self);
  }

  /** Creates the empty store of a joining member. A member in memory has none. */
  async makeStore(self: NodeId, role: MemberRole, joinedAfter: LogPosition): Promise<void> {
    const { disk } = this.host;
    const create = async (): Promise<void> => {
      const location = this.prepared.locate(self);
      if (location !== null) {
        await makeJoining(location, joinedAfter, this.plan.machine.settings.openVolume, disk);
        const origin = await this.prepared.originForJoin();
        if (origin !== undefined) await replaceOrigin(location, origin, disk);
      }
      await this.record.created(self);
      await this.prepared.joined(self);
      this.joining.set(self, role);
    };
    const location = this.inspectable(self);
    await (location === undefined ? create() : beginJoin(disk, location, role, create));
  }

  /** Returns the role of a join that has created this member and has not finished. Without a store, a stop ends it. */
  async joiningAs(self: NodeId, isRunning: boolean): Promise<MemberRole | undefined> {
    if (this.isOutdated(self)) return undefined;
    const location = this.inspectable(self);
    if (location !== undefined) return await joiningRole(this.host.disk, location);
    return isRunning ? this.joining.get(self) : undefined;
  }

  async finishJoin(self: NodeId): Promise<void> {
    this.joining.delete(self);
    const location = this.inspectable(self);
    if (location === undefined) return;
    await finishReplacement(this.host.disk, location);
    await finishJoin(this.host.disk, location);
  }

  /** Returns what `RaftStore.everMembers` of a stopped member holds. The member itself reports an unreadable store. */
  async everMembers(self: NodeId): Promise<readonly NodeId[] | undefined> {
    const location = this.inspectable(self);
    if (location === undefined) return undefined;
    return await readEverMembers(this.host, location).catch((error: unknown) => {
      if (isTroupeError(error, 'TROUPE_STORAGE_LOCKED')) throw error;
      return undefined;
    });
  }

  /** A custom `openVolume` may give paths any meaning. */
  private inspectable(self: NodeId): StoreLocation | undefined {
    return this.plan.machine.settings.openVolume === undefined ? (this.prepared.locate(self) ?? undefined) : undefined;
  }

  async startMember(
    self: NodeId,
    node: string,
    subscriber: Ref<never> | undefined,
    joinedAfter?: LogPosition,
  ): Promise<OwnedRef<never>> {
    const { host, name, thriftyTicks } = this;
    const { machine, placement, acceptMachine } = this.plan;
    const options = {
      ...machine.settings.raft,
      thriftyTicks,
      self,
      ...(joinedAfter === undefined ? { nodes: placement.members } : { nodes: [], joinedAfter }),
      cluster: name,
      place: this.prepared.locate(self),
      machine: { version: machine.version, isAccepted: acceptMachine },
    };
    const where = { protocol: 'raft', node, isClustered: placement.isClustered };
    const argument = {
      group: name,
      options,
      ...(subscriber && { subscriber }),
      ...(await this.record.holdPeers(self)),
    };
    return (await spawnMember(host, machine.core, argument, where)) as never;
  }
}

/**
 * Returns the placement with this process's member, if the process is not listed but has joined and holds a store. The
 * founding list then keeps working everywhere. Any other unlisted process becomes a client.
 *
 * @throws (rejects) TROUPE_GROUP_MISMATCH, TROUPE_RAFT_FOREIGN_STORE, TROUPE_STORAGE_…
 */
export async function withJoinedMember(
  { host, name }: Lifetime,
  { machine, placement, storage, node = host.node }: LaunchPlan,
): Promise<Placement> {
  const self = host.process as NodeId;
  const isClient = placement.isClustered && placement.local.size === 0;
  if (!isClient || storage === 'memory' || machine.settings.openVolume !== undefined) return placement;
  const location = locationOf(host.disk.resolve(storage.directory), name, self);
  const withSelf = { ...placement, local: new Map([[self, node]]) };
  if (!(await host.disk.exists(location.path))) {
    await warnOfUnusedStores(host, { ...groupName(name), placement, storage });
    return storage.join === true ? withSelf : placement;
  }
  if ((await host.whereis(memberName(name, self))) !== undefined) return placement;
  if (storage.join !== true && (await isHalfCreated(host.disk, location))) return placement;
  try {
    await readEverMembers(host, location);
    return withSelf;
  } catch (err) {
    // This is how a process starts in order to replace its member, or to repeat a join.
    if (!isLost(err)) throw err;
    if (storage.join === true) return withSelf;
    host.log.warn({ name, err }, 'the store of an unlisted process is unusable, so it starts no member');
    return placement;
  }
}

/**
 * Returns the local members whose replacement was interrupted, and a plan that continues it as a join. Unless it joins
 * anyway, a member is left out if a kill has interrupted the creation of its store. The group does not have it yet.
 */
export async function resumeChanges(
  { host: { disk, log, process }, name }: Lifetime,
  plan: LaunchPlan,
): Promise<{ readonly plan: LaunchPlan; readonly replaced: readonly NodeId[] }> {
  const { machine, placement, storage } = plan;
  const replaced: NodeId[] = [];
  if (storage === 'memory' || machine.settings.openVolume !== undefined) return { plan, replaced };
  const locate = (self: NodeId): StoreLocation => locationOf(disk.resolve(storage.directory), name, self);
  // A process that has been added need not be listed.
  for (const self of placement.isClustered ? [process as NodeId] : placement.local.keys())
    if (await isBeingReplaced(disk, locate(self))) replaced.push(self);
  const [local, leftOut] = [new Map(placement.local), new Map<NodeId, string>()];
  for (const [member, node] of storage.join === true ? [] : placement.local) {
    if (replaced.includes(member) || !(await isHalfCreated(disk, locate(member)))) continue;
    log.warn({ name, member }, 'a member does not start, because its addition was interrupted: repeat the call');
    local.delete(member);
    leftOut.set(member, node);
  }
  const resumed = { ...plan, placement: { ...placement, local }, leftOut };
  return { plan: replaced.length > 0 ? { ...resumed, storage: { ...storage, join: true } } : resumed, replaced };
}

/** A join that was killed before it wrote its marker leaves an unused store that knows no founders. */
function isBlank(volume: Volume): boolean {
  return isUnused(volume) && new RaftStore(memberStore(volume)).everMembers === undefined;
}

/** The member itself reports an unreadable store. */
function readJoinIndex({ disk }: ClientHost, location: StoreLocation): Promise<number | undefined> {
  return volumes
    .on(disk)
    .use(location, undefined, (volume) => new RaftStore(memberStore(volume)).joinedAfter?.index)
    .catch(() => undefined);
}

function readEverMembers({ disk }: ClientHost, location: StoreLocation): Promise<readonly NodeId[] | undefined> {
  return volumes.on(disk).use(location, undefined, (volume) => new RaftStore(memberStore(volume)).everMembers);
}

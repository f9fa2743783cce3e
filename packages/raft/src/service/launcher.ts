/** Creates the stores of members and spawns their actors. Only a handle that knows the group's storage has a launcher. */
import { type OwnedRef, optionInvalid, type Ref } from '@troupe/actors';
import type { NodeId, Ticks } from '@troupe/protocol';
import {
  type ClientHost,
  type GroupName,
  type Lifetime,
  type Placement,
  type PreparedGroup,
  prepareGroup,
  type StorageOption,
  spawnMember,
  writeOrigin,
} from '@troupe/service-kit';
import { type LogPosition, RAFT_DEFAULTS } from '../index.ts';
import { createStores, makeJoining } from './bootstrap.ts';
import type { RaftDefinition } from './define-raft.ts';
import { volumes } from './store/locations.ts';

export const groupName = (group: string): GroupName => ({ protocol: 'raft', group });

/** The validated options of `start`. */
export interface LaunchPlan {
  readonly machine: RaftDefinition<never, never, never, unknown>;
  readonly placement: Placement;
  readonly storage: StorageOption;
  readonly acceptMachine: boolean;
}

export class Launcher {
  /** How far a follower outside the thrifty quorum may lag. */
  readonly thriftyMilliseconds: number;
  private readonly host: ClientHost;
  private readonly name: string;
  private readonly plan: LaunchPlan;
  private readonly prepared: PreparedGroup;
  private readonly thriftyTicks: Ticks;

  private constructor({ host, name }: Lifetime, plan: LaunchPlan, prepared: PreparedGroup) {
    const { machine, placement, storage } = plan;
    this.host = host;
    this.name = name;
    this.plan = plan;
    this.prepared = prepared;
    // Thrifty replication pays only when the members share CPU cores and a disk.
    const sharesDisk = storage !== 'memory' && !placement.isClustered;
    this.thriftyTicks =
      machine.settings.raft?.thriftyTicks ?? (sharesDisk ? machine.thriftyTicksOnDisk : RAFT_DEFAULTS.thriftyTicks);
    this.thriftyMilliseconds = this.thriftyTicks * machine.settings.tickMilliseconds;
  }

  /**
   * Creates or checks the stores.
   *
   * @param isStarting whether the caller will start this process's members
   */
  static async prepare(lifetime: Lifetime, plan: LaunchPlan, isStarting: boolean): Promise<Launcher> {
    const { machine, placement, storage } = plan;
    const prepared = await prepareGroup(lifetime.host, {
      ...groupName(lifetime.name),
      placement: isStarting ? placement : { ...placement, local: new Map() },
      storage: isStarting || storage === 'memory' ? storage : { directory: storage.directory },
      volumes,
      openVolume: machine.settings.openVolume,
      createStores: (locations, origin, { disk }) => createStores(locations, placement.members, { disk, origin }),
    });
    return new Launcher(lifetime, plan, lifetime.own(prepared));
  }

  /** Returns the node for a joining member that specifies none. */
  nodeOf(self: NodeId): string {
    const { isClustered, local } = this.plan.placement;
    return isClustered ? (local.get(self) ?? this.host.node) : self;
  }

  /** @throws TROUPE_OPTION_INVALID if the member belongs in another process */
  mustBeLocal(self: NodeId): void {
    const { process } = this.host;
    if (this.plan.placement.isClustered && self !== process)
      throw optionInvalid('the member to join', `'${process}', because each process starts its own member`, self);
  }

  /** Creates the empty store of a joining member. A member in memory has none. */
  async makeStore(self: NodeId, joinedAfter: LogPosition): Promise<void> {
    const { disk } = this.host;
    const location = this.prepared.locate(self);
    if (location !== null) {
      await makeJoining(location, joinedAfter, this.plan.machine.settings.openVolume, disk);
      const origin = await this.prepared.originForJoin();
      if (origin !== undefined) await writeOrigin(location, origin, disk);
    }
    await this.prepared.joined(self);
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
    const argument = { group: name, options, ...(subscriber && { subscriber }) };
    return (await spawnMember(host, machine.core, argument, where)) as never;
  }
}

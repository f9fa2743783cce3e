/** Starts this process's members of a group, and those that join it later. */
import type { NodeId } from '@troupe/protocol';
import { type GroupEvents, STATE } from '@troupe/replication';
import { type LocalMembers, restoredPages } from '@troupe/replication/internal';
import {
  askMember,
  findMembers,
  type GroupName,
  type Lifetime,
  locationOf,
  openBackup,
  type Placement,
  type StorageOption,
  startMembers,
} from '@troupe/service-kit';
import { restoredOptions, storageHost } from '@troupe/service-kit/internal';
import { setsRoles } from '../core/multi/options.ts';
import { type PaxosOptions, type PaxosSettings, paxosSettings } from '../index.ts';
import type { PaxosDefinition } from './define-paxos.ts';
import { MEMBERSHIP, type PaxosEpoch } from './epochs.ts';
import type { PaxosEvent } from './listener.ts';
import { createStores, fillNewStore, foundersIn, identityOf, type MemberRef, volumes } from './member-storage.ts';

export interface MembersPlan {
  readonly name: GroupName;
  readonly machine: PaxosDefinition<never, never, never, unknown>;
  readonly placement: Placement;
  readonly storage: StorageOption;
  readonly acceptMachine: boolean;
  readonly roles: Pick<PaxosOptions, 'acceptors' | 'proposers' | 'phase1Quorum' | 'phase2Quorum'>;
  readonly events: GroupEvents<PaxosEvent>;
  /** The result of `knownFounders`. */
  readonly known: readonly NodeId[] | undefined;
}

export interface StartedMembers {
  readonly local: LocalMembers<PaxosEpoch>;
  /** Those of the founders. */
  readonly settings: PaxosSettings;
  /** The running members of this process. */
  readonly own: ReadonlyMap<NodeId, MemberRef>;
  /** The handle adds the members of other processes. */
  readonly refs: Map<NodeId, MemberRef>;
}

const ASK = { timeout: 1_000 } as const;

export async function startPaxosMembers(lifetime: Lifetime, plan: MembersPlan): Promise<StartedMembers> {
  const { host } = lifetime;
  const { name, machine, placement, storage, acceptMachine, roles, events, known } = plan;
  const definition = acceptMachine ? undefined : machine.version;
  const restore = (await openBackup(lifetime, storage, { service: 'paxos', definition }))?.plan(STATE);
  // A process without a store may start before the others, and learns the founders when it joins.
  let founders = known ?? placement.members;
  const firstEpochs = new Map<NodeId, number>();
  const optionsOf = (self: NodeId): PaxosOptions => {
    const restored = storage === 'memory' ? restoredOptions(host.owner, name.group, self) : undefined;
    const firstEpoch =
      firstEpochs.get(self) ?? (restored as PaxosOptions | undefined)?.firstEpoch ?? (founders.includes(self) ? 0 : 1);
    return { ...machine.limits, ...roles, nodes: founders, self, ...(firstEpoch > 0 && { firstEpoch }) };
  };
  const settings = paxosSettings(optionsOf(founders[0] as NodeId));
  const { acceptors, proposers, phase1Quorum, phase2Quorum } = settings;
  const { running, launcher } = await startMembers(lifetime, {
    ...name,
    placement,
    storage,
    volumes,
    restore,
    async createStores(locations, origin, onDisk) {
      const restored = await restoredPages(host, machine.stateMachine, restore);
      const options = optionsOf(founders[0] as NodeId);
      await createStores(onDisk, locations, origin, options, machine.version, restored, storageHost(host.owner));
    },
    definition: machine.core,
    optionsOf: (self, location) => ({ ...optionsOf(self), location, acceptMachine }),
    handlesJoins: true,
    subscriber: events.listener,
    canRunWith: (started) =>
      known === undefined
        ? started.some((id) => proposers.includes(id)) &&
          started.filter((id) => acceptors.includes(id)).length >= Math.max(phase1Quorum, phase2Quorum)
        : 2 * started.length > placement.members.length,
    whenLoaded: (member, load) => member.ask.request({ kind: 'status' }, load),
    record: {
      machine: {
        get version() {
          return identityOf(optionsOf(founders[0] as NodeId), machine.version);
        },
        isAccepted: acceptMachine,
        code: 'TROUPE_PAXOS_FOREIGN_STORE',
      },
    },
    async positionOf(member) {
      const reply = await member.ask.request({ kind: 'status' });
      return (reply.kind === 'status' && reply.status.writes.finished) || 0;
    },
  });
  const own = launcher.running;
  const refs: Map<NodeId, MemberRef> = running;
  const local: LocalMembers<PaxosEpoch> = {
    launcher,
    async join(self, node, current) {
      founders = current.founders;
      firstEpochs.set(self, current.epoch + 1);
      await launcher.join(self, node, {
        fill: (volume) => fillNewStore(volume, optionsOf(self), machine.version, storageHost(host.owner)),
      });
    },
    onChanged(self) {
      const ref = own.get(self);
      if (ref !== undefined) refs.set(self, ref);
      else if (!placement.isClustered || self === host.process) refs.delete(self);
    },
  };
  return { local, settings, own, refs };
}

/** After a change, the options only list the members to run. Returns undefined if they must list the founders. */
export async function knownFounders(
  { host }: Lifetime,
  { name, placement, storage, roles }: Pick<MembersPlan, 'name' | 'placement' | 'storage' | 'roles'>,
): Promise<readonly NodeId[] | undefined> {
  if (setsRoles(roles)) return undefined;
  if (storage === 'memory') {
    const restored = restoredOptions(host.owner, name.group) as PaxosOptions | undefined;
    return restored?.nodes;
  }
  const stores = [...placement.local.keys()].map((self) => locationOf(storage.directory, name.group, self));
  const stored = await foundersIn(volumes.on(host.disk), stores, storage.join === true);
  if (stored !== undefined || !placement.isClustered || stores.length === 0) return stored;
  // This member may have been down during every change.
  const asks = [...(await findMembers<MemberRef>(host, name)).values()].map((ref) =>
    askMember(host, ref, MEMBERSHIP, ASK),
  );
  for (const outcome of await Promise.all(asks))
    if (outcome.kind === 'replied' && outcome.reply.kind === 'status' && outcome.reply.status.epoch !== undefined)
      return outcome.reply.status.membership?.founders;
  return undefined;
}

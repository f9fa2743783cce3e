import { hash } from 'node:crypto';
import { optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { GroupEvents } from '@troupe/replication';
import {
  type ClientOwner,
  checkStorage,
  clientHost,
  mustBeBoolean,
  openBackup,
  PLACEMENT_OPTIONS,
  type PlacementOptions,
  placementOf,
  type StorageOption,
  startMembers,
  startService,
} from '@troupe/service-kit';
import { storageHost } from '@troupe/service-kit/internal';
import { pbftSettings } from '../index.ts';
import { type AttachOptions, nameOf, prepare } from './attach.ts';
import { restoredRecord } from './backup.ts';
import { serviceError } from './errors.ts';
import { PbftHandle } from './handle.ts';
import { deriveKeys, type KeySet, keysFor } from './keys.ts';
import { type PbftEvent, PbftListener } from './listener.ts';
import { monitorGroup } from './monitor.ts';
import { createStores, isUnused, volumes } from './replica-storage.ts';

/** The options of `start`. */
export interface StartOptions<Command, Query, Result, Answer>
  extends Omit<AttachOptions<Command, Query, Result, Answer>, 'keys'>,
    PlacementOptions {
  /** `'memory'`, or the directory that holds the stores. */
  readonly storage: StorageOption;
  /**
   * The group's public keys, and the private keys of a client and of the replicas that this process runs. Required on
   * disk and with `processes`.
   *
   * @default a new key set
   */
  readonly keys?: KeySet;
  /** Allows another machine or machine version to continue from the stores. @default false */
  readonly acceptMachine?: boolean;
}

/**
 * Starts a group of replicas and returns a handle to it. Closing the handle stops the group. Up to f replicas whose
 * stores are older copies catch up with the others. After a failure, no replica is left running.
 *
 * With `processes`, every listed process makes the same call, and starts and stops only its own replica.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_CORE_OPTIONS, TROUPE_PBFT_TOO_FEW_REPLICAS, TROUPE_PBFT_KEYS_…,
 * TROUPE_PBFT_STORE_MISSING, TROUPE_PBFT_FOREIGN_STORE, TROUPE_PBFT_OTHER_MACHINE, TROUPE_GROUP_STORE_OUTDATED,
 * TROUPE_STORAGE_…, and the errors of `spawn`.
 * With `processes`, also TROUPE_GROUP_INCOMPLETE, TROUPE_GROUP_MISMATCH and TROUPE_CORE_STORAGE_LOST
 * @example
 * ```ts
 * await using system = await createSystem({ nodes: 4 });
 * await using handle = await pbft.start(system, { machine: Store, nodes: ['n1', 'n2', 'n3', 'n4'], storage: 'memory' });
 * await handle.propose({ kind: 'put', key: 'colour', value: 'blue' });
 * ```
 */
export async function start<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: StartOptions<Command, Query, Result, Answer>,
): Promise<PbftHandle<Command, Query, Result, Answer>> {
  const host = clientHost(owner);
  const name = nameOf('pbft.start', options, [...PLACEMENT_OPTIONS, 'storage', 'acceptMachine']);
  const placement = placementOf(host, options);
  const { members, local, isClustered } = placement;
  const { machine, storage, acceptMachine = false } = options;
  checkStorage(storage);
  if (options.keys === undefined && (storage !== 'memory' || isClustered))
    throw serviceError(
      'TROUPE_PBFT_KEYS_MISSING',
      `A group ${isClustered ? 'across processes needs the same keys in every process' : 'on disk needs the same keys at every start'}. Run \`npx troupe pbft keygen\`, and pass \`keys: await readKeys(directory)\`.`,
    );
  const { keys = deriveKeys({ nodes: members }, host.secret()) } = options;
  mustBeBoolean('acceptMachine', acceptMachine);
  const { shared, group, clientKeys } = prepare(name, { ...options, keys });
  for (const self of local.keys()) keysFor(keys, 'replicas', self);
  if (members.length !== group.nodes.length || !members.every((self) => group.nodes.includes(self)))
    throw optionInvalid(
      isClustered ? 'processes' : 'nodes',
      `the replicas of the key set (${group.nodes.join(', ')})`,
      members.join(', '),
    );
  const keysHash = hash('sha256', keys.replicas.map(({ signing }) => signing).join(), 'base64url');
  const { faults, authentication, sessionsMax, chunkBytes } = pbftSettings({ ...shared, self: members[0] as NodeId });
  // Replicas that differ in these settings reject each other's messages or checkpoints.
  const version = `${machine.version} ${JSON.stringify({ faults, authentication, sessionsMax, chunkBytes, keys: keysHash })}`;
  return await startService(owner, name, async (lifetime) => {
    const definition = acceptMachine ? undefined : machine.version;
    const restore = await openBackup(lifetime, storage, { service: 'pbft', definition });
    const events: GroupEvents<PbftEvent> = await GroupEvents.open(lifetime, PbftListener, '');
    const replicas = await startMembers(lifetime, {
      ...name,
      placement,
      storage,
      volumes,
      openVolume: machine.settings.openVolume,
      restore,
      async createStores(locations, origin, onDisk) {
        const first =
          restore && (await restoredRecord(lifetime.host, restore, machine.stateMachine, shared, clientKeys));
        await createStores(locations, origin, onDisk, undefined, first, storageHost(lifetime.host.owner));
      },
      definition: machine.core,
      optionsOf: (self, location) => ({
        ...shared,
        self,
        keys: keysFor(keys, 'replicas', self),
        store: location === null ? undefined : { location, keys: keysHash, machine: machine.version, acceptMachine },
      }),
      subscriber: events.listener,
      holdsPrivateKeys: true,
      whenLoaded: (replica, load) => replica.ask.request({ kind: 'status' }, load),
      record: {
        faults,
        olderCopies: { max: faults, catchesUp: true },
        machine: { version, isAccepted: acceptMachine, code: 'TROUPE_PBFT_OTHER_MACHINE' },
      },
      async positionOf(replica) {
        const reply = await replica.ask.request({ kind: 'status' });
        return (reply.kind === 'status' && reply.status.writes?.finished) || 0;
      },
      isUnused: machine.settings.openVolume === undefined ? isUnused : undefined,
    });
    const handle = new PbftHandle<Command, Query, Result, Answer>({
      lifetime,
      group,
      keys: clientKeys,
      replicas,
      events,
      version: machine.version,
      ownsGroup: !isClustered,
    });
    monitorGroup(lifetime, handle, { isClustered, storage, quorum: group.quorum, faults });
    return handle;
  });
}

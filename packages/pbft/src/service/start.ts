import { hash } from 'node:crypto';
import { mustBeObject, mustHaveOnly, optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  type ClientOwner,
  checkStorage,
  clientHost,
  PLACEMENT_OPTIONS,
  type PlacementOptions,
  placementOf,
  prepareGroup,
  type StorageOption,
  spawnMember,
  unwrapRejection,
} from '@troupe/service-kit';
import { ATTACH_OPTIONS, type AttachOptions, groupName, open, prepare } from './attach.ts';
import { serviceError } from './errors.ts';
import type { PbftHandle } from './handle.ts';
import { generateKeys, type KeySet, keysFor } from './keys.ts';
import type { ReplicaOptions, ReplicaRef, StoreOptions } from './replica.ts';
import { createStores, volumes } from './replica-storage.ts';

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
 * Starts a group of replicas and returns a handle to it. Closing the handle stops the group. If one replica cannot
 * start, none is left running.
 *
 * With `processes`, every listed process makes the same call, and starts and stops only its own replica.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_CORE_OPTIONS, TROUPE_PBFT_TOO_FEW_REPLICAS, TROUPE_PBFT_KEYS_…,
 * TROUPE_PBFT_STORE_MISSING, TROUPE_PBFT_FOREIGN_STORE, TROUPE_PBFT_OTHER_MACHINE, TROUPE_STORAGE_…, and the errors of `spawn`.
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
  mustBeObject('the options of pbft.start', options);
  mustHaveOnly('pbft.start', options, [...ATTACH_OPTIONS, ...PLACEMENT_OPTIONS, 'storage', 'acceptMachine']);
  const placement = placementOf(host, options);
  const { members, local, isClustered } = placement;
  const { machine, storage, acceptMachine = false } = options;
  checkStorage(storage);
  if (options.keys === undefined && (storage !== 'memory' || isClustered))
    throw serviceError(
      'TROUPE_PBFT_KEYS_MISSING',
      `A group ${isClustered ? 'across processes needs the same keys in every process' : 'on disk needs the same keys at every start'}. Run \`npx troupe pbft keygen\`, and pass \`keys: await readKeys(directory)\`.`,
    );
  const { keys = generateKeys({ nodes: members }) } = options;
  if (typeof acceptMachine !== 'boolean') throw optionInvalid('acceptMachine', 'true or false', acceptMachine);
  const { shared, group, clientKeys } = prepare({ ...options, keys });
  for (const self of local.keys()) keysFor(keys, 'replicas', self);
  if (members.length !== group.nodes.length || !members.every((self) => group.nodes.includes(self)))
    throw optionInvalid(
      isClustered ? 'processes' : 'nodes',
      `the replicas of the key set (${group.nodes.join(', ')})`,
      members.join(', '),
    );
  const name = groupName(group.group);
  return await open(host, group, clientKeys, async (subscriber, owned) => {
    const { openVolume } = machine.settings;
    const prepared = await prepareGroup(host, {
      ...name,
      placement,
      storage,
      volumes,
      openVolume,
      createStores: (locations, origin) => createStores(locations, origin),
    });
    owned.push(prepared);
    const storeOf = (self: NodeId): StoreOptions | undefined => {
      const location = prepared.locate(self);
      if (location === null) return undefined;
      const keysHash = hash('sha256', keys.replicas.map(({ signing }) => signing).join(), 'base64url');
      return { location, keys: keysHash, machine: machine.version, acceptMachine };
    };
    const spawning = group.nodes.flatMap((self) => (local.has(self) ? [spawn(self, local.get(self) as string)] : []));
    // Wait for all, or a replica that is still spawning when another fails would be left running.
    await Promise.allSettled(spawning);
    return new Map(await Promise.all(spawning));

    async function spawn(self: NodeId, node: string): Promise<[NodeId, ReplicaRef]> {
      const own = { self, keys: keysFor(keys, 'replicas', self), store: storeOf(self) };
      const replica: ReplicaOptions = { ...shared, ...own, persistence: storage !== 'memory' };
      const argument = { group: group.group, options: replica, subscriber };
      const ref = await spawnMember(host, machine.core, argument, { ...name, node, isClustered });
      owned.push(ref);
      // The first reply comes after the store is loaded.
      await ref.ask
        .request({ kind: 'status' }, { timeout: 60_000 })
        .catch((error: unknown) => Promise.reject(unwrapRejection(error)));
      return [self, ref];
    }
  });
}

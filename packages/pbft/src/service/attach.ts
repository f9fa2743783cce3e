import { memberName, mustBeObject, mustHaveOnly, optionInvalid, System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  type ClientHost,
  type ClientOwner,
  cachedClient,
  clientHost,
  findMembers,
  type GroupName,
  spawnReachable,
  watchMembers,
} from '@troupe/service-kit';
import { type Authentication, type PbftOptions, pbftSettings } from '../index.ts';
import type { PbftDefinition } from './define-pbft.ts';
import { serviceError } from './errors.ts';
import { type GroupSettings, PbftHandle } from './handle.ts';
import { checkKeySet, type KeySet, keysFor } from './keys.ts';
import { PbftListener, receivers } from './listener.ts';
import type { ReplicaRef } from './replica.ts';

/** The options of `attach`. They must describe the group as it was started. */
export interface AttachOptions<Command, Query, Result, Answer> {
  /** The result of `definePbft`. */
  readonly machine: PbftDefinition<Command, Query, Result, Answer>;
  /** The group's public keys and this client's private keys. */
  readonly keys: KeySet;
  /** The name of the group, in the system and in its stores. @default the name given to `definePbft` */
  readonly cluster?: string;
  /** The client whose keys the handle uses. @default the first client with a private key in `keys` */
  readonly client?: string;
  /** How clients authenticate requests: with an Ed25519 signature, or with one MAC per replica. @default 'signed' */
  readonly authentication?: Authentication;
}

export const ATTACH_OPTIONS = ['machine', 'keys', 'cluster', 'client', 'authentication'];

export const groupName = (group: string): GroupName => ({ protocol: 'pbft', group });

/**
 * Opens another handle to a running group, from the program or from an actor on any node. Closing it leaves the group
 * running.
 *
 * An actor's handle closes when the actor stops or restarts. Until then, further calls for the same group and client
 * return the same handle. So call `attach` in each handler, and do not keep the handle in the actor's state.
 *
 * @param owner the system, or an actor's `ctx`
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_PBFT_NOT_RUNNING, TROUPE_PBFT_KEYS_…
 */
export async function attach<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: AttachOptions<Command, Query, Result, Answer>,
): Promise<PbftHandle<Command, Query, Result, Answer>> {
  const host = clientHost(owner);
  mustBeObject('the options of pbft.attach', options);
  mustHaveOnly('pbft.attach', options, ATTACH_OPTIONS);
  if (owner instanceof System) return await connect(host, options);
  const key = JSON.stringify(['pbft', options.cluster ?? options.machine?.name, options.client]);
  return await cachedClient(host, key, (forget) => connect(host, options, forget));
}

async function connect<Command, Query, Result, Answer>(
  host: ClientHost,
  options: AttachOptions<Command, Query, Result, Answer>,
  onClose?: () => void,
): Promise<PbftHandle<Command, Query, Result, Answer>> {
  const { group, clientKeys } = prepare(options);
  const local = new Map<NodeId, ReplicaRef>();
  for (const id of group.nodes) {
    const ref = await host.whereis<ReplicaRef>(memberName(group.group, id));
    if (ref !== undefined) local.set(id, ref);
  }
  const listed = host.process === undefined ? [] : await findMembers<ReplicaRef>(host, groupName(group.group));
  const replicas = new Map([...listed, ...local].filter(([id]) => group.nodes.includes(id)));
  if (replicas.size < group.quorum)
    throw serviceError(
      'TROUPE_PBFT_NOT_RUNNING',
      `Only ${replicas.size} of the ${group.nodes.length} replicas of '${group.group}' run in this system. Call pbft.start first.`,
      { cluster: group.group, running: [...replicas.keys()] },
    );
  return await open(host, group, clientKeys, async (subscriber, owned) => {
    const subscribe = (): void => {
      for (const ref of local.values()) ref.tell.subscribe(subscriber);
    };
    host.detached(subscribe);
    // A replica forgets its subscribers when its node restarts.
    const stopResubscribing = host.onNodeUp(subscribe);
    owned.push({
      async [Symbol.asyncDispose]() {
        stopResubscribing();
        onClose?.();
      },
    });
    return replicas;
  });
}

interface Prepared {
  /** The options that are equal on all replicas. */
  readonly shared: Omit<PbftOptions, 'self'>;
  readonly group: GroupSettings;
  readonly clientKeys: KeySet;
}

/** Validates the options that `start` and `attach` share. The key set determines the replicas and their order. */
export function prepare<Command, Query, Result, Answer>(
  options: AttachOptions<Command, Query, Result, Answer>,
): Prepared {
  const { machine, keys, authentication = 'signed' } = options;
  if (machine?.core === undefined || typeof machine.version !== 'string' || 'sessionLifetime' in machine)
    throw optionInvalid('machine', 'the result of definePbft', machine);
  checkKeySet(keys);
  const nodes = keys.replicas.map(({ name }) => name as NodeId);
  const clients = keys.clients.map(({ name }) => name);
  const { cluster = machine.name, client = keys.privateKeys.find(({ name }) => clients.includes(name))?.name } =
    options;
  const shared = { ...(machine.settings.pbft as Partial<PbftOptions>), group: cluster, nodes, clients, authentication };
  const { group, faults, quorum, requestBytesMax } = pbftSettings({ ...shared, self: nodes[0] as NodeId });
  return {
    shared,
    group: { group, nodes, faults, quorum, authentication, requestBytesMax },
    clientKeys: keysFor(keys, 'clients', client ?? clients[0] ?? 'client'),
  };
}

/** Spawns a listener, finds or spawns the replicas, and builds the handle. Actors in `owned` stop with the handle. */
export async function open<Command, Query, Result, Answer>(
  host: ClientHost,
  group: GroupSettings,
  keys: KeySet,
  findReplicas: (subscriber: never, owned: AsyncDisposable[]) => Promise<Map<NodeId, ReplicaRef>>,
): Promise<PbftHandle<Command, Query, Result, Answer>> {
  let handle: PbftHandle<Command, Query, Result, Answer> | undefined;
  const id = `${host.node} ${host.random()} ${host.random()}`;
  const owned: AsyncDisposable[] = [];
  const release = async (): Promise<void> => {
    if (!host.isEnded) await Promise.allSettled(owned.map((ref) => ref[Symbol.asyncDispose]()));
    receivers.delete(id);
  };
  try {
    receivers.set(id, (event) => handle?.notify(event));
    const listener = await spawnReachable(host, PbftListener, id);
    owned.push(listener);
    const replicas = await findReplicas(listener as never, owned);
    if (host.process !== undefined) owned.push(followProcesses(host, group, replicas, listener as never));
    handle = new PbftHandle({ host, group, keys, replicas, release });
    return handle;
  } catch (error) {
    await release();
    throw error;
  }
}

/** Keeps the refs of the replicas in other processes current, and subscribes to each. */
function followProcesses(
  host: ClientHost,
  { group, nodes }: GroupSettings,
  replicas: Map<NodeId, ReplicaRef>,
  subscriber: never,
): AsyncDisposable {
  const cancel = watchMembers<ReplicaRef>(host, groupName(group), (found) => {
    for (const [id, ref] of found) {
      if (!nodes.includes(id) || !host.isRemote(ref)) continue;
      replicas.set(id, ref);
      ref.tell.subscribe(subscriber);
    }
  });
  return { [Symbol.asyncDispose]: async () => cancel() };
}

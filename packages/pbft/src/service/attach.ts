import { memberName, optionInvalid } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { GroupEvents } from '@troupe/replication';
import {
  attachService,
  type ClientOwner,
  closeWhenReplaced,
  findMembers,
  type GroupName,
  mustRunDefinition,
  type NameOptions,
  serviceName,
} from '@troupe/service-kit';
import { type Authentication, type PbftOptions, pbftSettings } from '../index.ts';
import type { PbftDefinition } from './define-pbft.ts';
import { serviceError } from './errors.ts';
import { type GroupSettings, PbftHandle } from './handle.ts';
import { checkKeySet, type KeySet, keysFor } from './keys.ts';
import { type PbftEvent, PbftListener } from './listener.ts';
import type { ReplicaRef } from './replica.ts';

/** The options of `attach`. They must describe the group as it was started. */
export interface AttachOptions<Command, Query, Result, Answer> extends NameOptions {
  /** The result of `definePbft`. */
  readonly machine: PbftDefinition<Command, Query, Result, Answer>;
  /** The group's public keys and this client's private keys. */
  readonly keys: KeySet;
  /** The name of the group, in the system and in its stores. @default the name given to `definePbft` */
  readonly name?: string;
  /** The client whose keys the handle uses. @default the first client with a private key in `keys` */
  readonly client?: string;
  /** How clients authenticate requests: with an Ed25519 signature, or with one MAC per replica. @default 'signed' */
  readonly authentication?: Authentication;
}

/**
 * Opens another handle to a running group, in any process. Closing it leaves the group running. An actor or an entity
 * gets the same handle from every call for the same client, so call `attach` in each handler.
 *
 * @param owner the system, or the `ctx` of an actor or an entity
 * @throws (rejects) TROUPE_OPTION_INVALID, also if the group runs another definition; TROUPE_PBFT_NOT_RUNNING,
 * TROUPE_PBFT_KEYS_…
 */
export async function attach<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: AttachOptions<Command, Query, Result, Answer>,
): Promise<PbftHandle<Command, Query, Result, Answer>> {
  const name = nameOf('pbft.attach', options, []);
  const { machine, keys, client, authentication = 'signed' } = options;
  const variant = [machine.core.key, client, authentication, keys?.replicas?.[0]?.signing];
  return await attachService(owner, { ...name, variant }, async (lifetime) => {
    const { host } = lifetime;
    const { group, clientKeys } = prepare(name, options);
    const local = new Map<NodeId, ReplicaRef>();
    for (const id of group.nodes) {
      const ref = await host.whereis<ReplicaRef>(memberName(name.group, id));
      if (ref !== undefined) local.set(id, ref);
    }
    const listed = host.process === undefined ? [] : await findMembers<ReplicaRef>(host, name);
    const replicas = new Map([...listed, ...local].filter(([id]) => group.nodes.includes(id)));
    mustRunDefinition(host, replicas.values(), 'machine', machine.core);
    if (replicas.size < group.quorum)
      throw serviceError(
        'TROUPE_PBFT_NOT_RUNNING',
        `Only ${replicas.size} of the ${group.nodes.length} replicas of '${name.group}' run in this system. Call pbft.start first.`,
        { cluster: name.group, running: [...replicas.keys()] },
      );
    closeWhenReplaced(lifetime, name, replicas.values());
    const events: GroupEvents<PbftEvent> = await GroupEvents.open(lifetime, PbftListener, '');
    const subscribe = (): void => {
      for (const ref of local.values()) events.subscribeTo(ref);
    };
    subscribe();
    // A replica forgets its subscribers when its node restarts.
    lifetime.onClose(host.onNodeUp(subscribe));
    return new PbftHandle<Command, Query, Result, Answer>({
      lifetime,
      group,
      keys: clientKeys,
      replicas,
      events,
      version: machine.version,
      ownsGroup: false,
    });
  });
}

/** Validates the names of the options and the machine, and returns the name of the group. @throws TROUPE_OPTION_INVALID */
export function nameOf<Command, Query, Result, Answer>(
  caller: string,
  options: Omit<AttachOptions<Command, Query, Result, Answer>, 'keys'>,
  others: readonly string[],
): GroupName {
  const known = ['machine', 'keys', 'client', 'authentication', ...others, 'cluster'];
  const group = serviceName(caller, options, known, options?.machine?.name ?? 'pbft');
  const { machine } = options;
  if (machine?.core === undefined || machine.settings === undefined || 'sessionLifetime' in machine)
    throw optionInvalid('machine', 'the result of definePbft', machine);
  return { protocol: 'pbft', group };
}

interface Prepared {
  /** The options that are equal on all replicas. */
  readonly shared: Omit<PbftOptions, 'self'>;
  readonly group: GroupSettings;
  readonly clientKeys: KeySet;
}

/** Validates the keys and the settings. The key set determines the replicas and their order. */
export function prepare<Command, Query, Result, Answer>(
  { group }: GroupName,
  options: AttachOptions<Command, Query, Result, Answer>,
): Prepared {
  const { machine, keys, authentication = 'signed' } = options;
  checkKeySet(keys);
  const nodes = keys.replicas.map(({ name }) => name as NodeId);
  const clients = keys.clients.map(({ name }) => name);
  const { client = keys.privateKeys.find(({ name }) => clients.includes(name))?.name } = options;
  const shared = { ...(machine.settings.pbft as Partial<PbftOptions>), group, nodes, clients, authentication };
  const { faults, quorum, requestBytesMax } = pbftSettings({ ...shared, self: nodes[0] as NodeId });
  return {
    shared,
    group: { group, nodes, faults, quorum, authentication, requestBytesMax },
    clientKeys: keysFor(keys, 'clients', client ?? clients[0] ?? 'client'),
  };
}

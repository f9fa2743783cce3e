/** `start` with a roster: one replica, whose peers are behind direct links. */

import { optionInvalid } from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import { type ClientOwner, checkStorage, mustBeBoolean, type StorageOption, startService } from '@troupe/service-kit';
import { nameOf } from '../group-options.ts';
import { PbftHandle } from '../handle.ts';
import { Acceptor, reservePort } from '../links/acceptor.ts';
import { parseAddress } from '../links/transport.ts';
import { monitorGroup } from '../monitor.ts';
import type { ReplicaRef } from '../replica.ts';
import { openRestore, type ReplicasPlan, startReplicas, superviseReplicas } from '../start-replicas.ts';
import { agreedPoint } from './agreed-restore.ts';
import { reportChannel } from './direct-records.ts';
import { Party, type PartyOptions } from './party.ts';
import { spawnProxies } from './peer-proxy.ts';
import { rosterId } from './roster.ts';
import { servedReplica } from './served-replica.ts';

/** The options of `start` for one party's replica. */
export interface PartyStartOptions<Command, Query, Result, Answer>
  extends PartyOptions<Command, Query, Result, Answer> {
  /** `'memory'`, or the directory that holds this party's store. */
  readonly storage: StorageOption;
  /** The `HOST:PORT` to listen on, such as `'0.0.0.0:7400'`. @default this party's address in the roster */
  readonly listen?: string;
  /** The node that runs the replica. The connections stay on the caller's node. @default the caller's node */
  readonly node?: string;
  /** Allows another machine or machine version to continue from the store. @default false */
  readonly acceptMachine?: boolean;
}

/** How long a start waits for the replicas that can check its store. @units milliseconds */
const CONNECT_TIMEOUT = 1_000;

export async function startParty<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: PartyStartOptions<Command, Query, Result, Answer>,
): Promise<PbftHandle<Command, Query, Result, Answer>> {
  const name = nameOf('pbft.start', options, ['roster', 'key', 'storage', 'listen', 'node', 'acceptMachine']);
  const { machine, roster, storage, acceptMachine = false } = options;
  checkStorage(storage);
  mustBeBoolean('acceptMachine', acceptMachine);
  const party = new Party(name, options);
  const { self, keys, settings, dialers } = party;
  const { group } = settings;
  const entry = roster.replicas.find((each) => each.name === self);
  if (entry === undefined) throw optionInvalid('key', 'that of a replica (a client calls attach)', self);
  const address = parseAddress(options.listen ?? entry.address);
  if (address === undefined) throw optionInvalid('listen', 'HOST:PORT', options.listen);
  if (roster.restore !== undefined && (storage === 'memory' || (storage.create && storage.restore === undefined))) {
    const message = `Cannot create an empty store for '${name.group}': its roster names a backup. Pass storage.restore.`;
    throw new TroupeError('TROUPE_RESTORE_MISMATCH', message, { data: { group: name.group } });
  }
  return await startService(owner, name, async (lifetime) => {
    const { host } = lifetime;
    const restore = await openRestore(lifetime, options);
    const restorePoint = restore && (await agreedPoint(roster, restore));
    // A second instance must fail before it takes over the first one's links, or reports another store to the peers.
    const reserving = host.detached(() => reservePort(address));
    lifetime.defer(async () => {
      const server = await reserving.catch(() => undefined);
      if (server?.listening) server.close();
    });
    const server = await reserving;
    await party.connect(lifetime, 'replica', CONNECT_TIMEOUT);
    await spawnProxies(lifetime, dialers);
    const plan: ReplicasPlan = {
      name,
      machine,
      storage,
      acceptMachine,
      keys,
      settings,
      restore,
      restorePoint,
      placement: { members: [self], local: new Map([[self, options.node ?? host.node]]), isClustered: false },
      keysHash: rosterId(roster),
      record: {
        placement: { members: group.nodes, isClustered: true },
        direct: { self, channel: reportChannel(dialers) },
      },
    };
    const { replicas, events, record } = await startReplicas(lifetime, plan);
    const replica = replicas.get(self) as ReplicaRef;
    const served = servedReplica(lifetime, party, replica, record);
    const acceptor = new Acceptor(host, party.transport, group.group, roster, served, server);
    lifetime.defer(() => acceptor.close());
    const endpoints = party.endpoints().set(self, replica);
    superviseReplicas(lifetime, plan, endpoints);
    const handle = new PbftHandle(machine, {
      ...settings,
      lifetime,
      replicas: endpoints,
      events,
      isDirect: true,
    });
    monitorGroup(lifetime, handle, { isClustered: true, self, storage, record, group });
    await handle.groupVersions.start([self], true);
    return handle;
  });
}

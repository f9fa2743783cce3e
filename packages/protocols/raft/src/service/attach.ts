/** Opens a handle to a cluster that is already running, from the main program or from any actor. */

import { memberName } from '@troupe/actors';
import { type NodeId, TroupeError } from '@troupe/protocol';
import {
  attachService,
  type ClientHost,
  type ClientOwner,
  checkStorage,
  clientHost,
  closeWhenReplaced,
  findMembers,
  mustRunDefinition,
  PLACEMENT_OPTIONS,
  placementOf,
} from '@troupe/service-kit';
import { monitorRestored } from '@troupe/service-kit/internal';
import type { MemberRef } from './client/members.ts';
import type { RaftHandle } from './handle.ts';
import { groupName, Launcher } from './launcher.ts';
import { monitorGroup } from './monitor.ts';
import { checkedName, createHandle, type StartOptions } from './start.ts';

/**
 * The options of `attach`. Only `machine` is required. With `nodes`, every listed member must be running. `handle.join` needs
 * `storage`, and `nodes` or `processes`.
 */
export type AttachOptions<Command, Query, Result, Answer> = Partial<StartOptions<Command, Query, Result, Answer>> &
  Pick<StartOptions<Command, Query, Result, Answer>, 'machine'>;

/**
 * Returns a handle to a cluster that is already running in the system, or in any processes of its NATS cluster. Closing the handle leaves the cluster running.
 *
 * An actor or an entity gets the same handle from every call, so call `attach` in each handler.
 *
 * @param owner the system, or the `ctx` of an actor or an entity
 * @throws (rejects) TROUPE_OPTION_INVALID, also if the cluster runs another definition; TROUPE_RAFT_MEMBER_UNKNOWN if the
 * cluster, or a member listed in `nodes`, is not running
 * @example
 * ```ts
 * const Settings = defineActor(import.meta, 'Settings', {
 *   init: () => ({}),
 *   on: {
 *     async set(_state, { key, value }: { key: string; value: string }, ctx) {
 *       const store = await raft.attach(ctx, { machine: Store });
 *       return await store.propose({ kind: 'put', key, value });
 *     },
 *   },
 * });
 * ```
 */
export async function attach<Command, Query, Result, Answer>(
  owner: ClientOwner,
  options: AttachOptions<Command, Query, Result, Answer>,
): Promise<RaftHandle<Command, Query, Result, Answer>> {
  const host = clientHost(owner);
  const name = checkedName('raft.attach', options);
  const { machine, storage, acceptMachine = false } = options;
  if (storage !== undefined) checkStorage(storage, true);
  // A joining member's store is checked against those of the listed members.
  const isPlaced = storage !== undefined || PLACEMENT_OPTIONS.some((option) => options[option] !== undefined);
  const placement = isPlaced ? placementOf(host, options) : undefined;
  return await attachService(owner, { ...groupName(name), variant: [machine.core.key, storage] }, async (lifetime) => {
    const members = await (placement?.isClustered === false
      ? findNamed(host, name, placement.members)
      : findAll(host, name));
    mustRunDefinition(host, members.values(), 'machine', machine.core);
    closeWhenReplaced(lifetime, groupName(name), members.values());
    const plan = placement && storage && { machine, placement, storage, acceptMachine, node: options.node };
    const handle = await createHandle(lifetime, machine, plan && (await Launcher.prepare(lifetime, plan, false)));
    for (const [id, ref] of members) handle.roster.adopt(id, ref);
    const isClustered = members.values().some((ref) => host.isRemote(ref));
    monitorRestored(lifetime, 'raft', handle, () => monitorGroup(lifetime, handle, isClustered, 'memory', []));
    return handle;
  });
}

/** Finds the running members through the receptionist. The handle discovers others when they lead or the configuration changes. */
async function findAll(host: ClientHost, name: string): Promise<ReadonlyMap<NodeId, MemberRef>> {
  const members = await findMembers<MemberRef>(host, groupName(name));
  if (members.size > 0) return members;
  throw notRunning(name, 'none of its members is running', { cluster: name });
}

async function findNamed(
  host: ClientHost,
  name: string,
  ids: readonly NodeId[],
): Promise<ReadonlyMap<NodeId, MemberRef>> {
  const found = await Promise.all(ids.map((id) => host.whereis<MemberRef>(memberName(name, id))));
  const missing = ids.filter((_, at) => found[at] === undefined);
  if (missing.length === 0) return new Map(ids.map((id, at) => [id, found[at] as MemberRef]));
  throw notRunning(name, `these members are not running in this system: ${missing.join(', ')}`, { id: missing[0] });
}

function notRunning(name: string, why: string, data: Record<string, unknown>): Error {
  const message = `Cannot attach to '${name}': ${why}. Start it with raft.start, or check the option 'name'.`;
  return new TroupeError('TROUPE_RAFT_MEMBER_UNKNOWN', message, { data, kind: 'not-running' });
}

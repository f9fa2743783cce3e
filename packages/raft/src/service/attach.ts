/** Opens a handle to a cluster that is already running, from the main program or from any actor. */

import { isRef, memberName, optionInvalid, System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import {
  type ClientHost,
  type ClientOwner,
  cachedClient,
  clientHost,
  findMembers,
  placementOf,
} from '@troupe/service-kit';
import type { MemberRef } from './client/members.ts';
import { raftError } from './errors.ts';
import type { RaftHandle } from './handle.ts';
import { groupName } from './roster.ts';
import { createHandle, type Plan, planOf, type StartOptions } from './start.ts';

/**
 * The options of `attach`. Only `machine` is required. With `nodes`, every listed member must be running. `handle.join` needs
 * `storage`, and `nodes` or `processes`.
 */
export type AttachOptions<Command, Query, Result, Answer> = Partial<StartOptions<Command, Query, Result, Answer>> &
  Pick<StartOptions<Command, Query, Result, Answer>, 'machine'>;

/**
 * Returns a handle to a cluster that is already running in the system, or in any processes of its NATS cluster. Closing the handle leaves the cluster running.
 *
 * In an actor, pass its `ctx`. The handle closes when the actor stops or restarts. Until then, further calls for the same
 * definition and cluster return the same handle, so call `attach` in each handler. Do not keep the handle in the actor's state,
 * because it cannot be saved in a snapshot. Requests do not inherit the deadline of the message being handled: pass
 * `{ signal: ctx.signal }` to end them with it.
 *
 * @param owner the system, or an actor's `ctx`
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
  const plan = planOf(host, 'raft.attach', options);
  // A joining member's store is checked against those of the listed members.
  if (plan.storage !== undefined) placementOf(host, options);
  if (owner instanceof System) return await open(host, plan);
  return await cachedClient(host, `raft\0${plan.machine.core.key}\0${plan.cluster}`, async (forget) => {
    const handle = await open(host, plan);
    handle.onClose(forget);
    return handle;
  });
}

async function open<Command, Query, Result, Answer>(
  host: ClientHost,
  plan: Plan<Command, Query, Result, Answer>,
): Promise<RaftHandle<Command, Query, Result, Answer>> {
  const { cluster, placement, machine } = plan;
  const members = await (placement === undefined || placement.isClustered
    ? findAll(host, cluster)
    : findNamed(host, cluster, placement.members));
  const { key, name } = machine.core;
  // Across processes, definitions are identified by name.
  for (const ref of members.values())
    if (isRef(ref) && (host.isRemote(ref) ? ref.interface.name !== name : ref.interface.key !== key))
      throw optionInvalid('machine', `the definition that ${ref} runs, ${ref.interface.key}`, key);
  const handle = await createHandle(host, plan, false);
  for (const [id, ref] of members) handle.roster.adopt(id, ref);
  return handle;
}

/** Finds the running members through the receptionist. The handle discovers others when they lead or the configuration changes. */
async function findAll(host: ClientHost, cluster: string): Promise<ReadonlyMap<NodeId, MemberRef>> {
  const members = await findMembers<MemberRef>(host, groupName(cluster));
  if (members.size === 0)
    throw raftError(
      'TROUPE_RAFT_MEMBER_UNKNOWN',
      `No member of a cluster '${cluster}' is running in this system. Start it with raft.start, or list its members in 'nodes'.`,
      { cluster },
    );
  return members;
}

async function findNamed(
  host: ClientHost,
  cluster: string,
  ids: readonly NodeId[],
): Promise<ReadonlyMap<NodeId, MemberRef>> {
  const found = await Promise.all(ids.map((id) => host.whereis<MemberRef>(memberName(cluster, id))));
  const missing = ids.filter((_, at) => found[at] === undefined);
  if (missing.length > 0)
    throw raftError(
      'TROUPE_RAFT_MEMBER_UNKNOWN',
      `Cannot attach to the cluster '${cluster}': these members are not running in this system: ${missing.join(', ')}. Start the cluster with raft.start.`,
      { id: missing[0] },
    );
  return new Map(ids.map((id, at) => [id, found[at] as MemberRef]));
}

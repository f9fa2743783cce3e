/** Starts the members of a cluster, each an actor on a node of the system, and gives a handle to them. */

import { resolve } from 'node:path';
import { isRef, memberName, mustBeObject, mustHaveOnly, optionInvalid, type Ref, type System } from '@troupe/actors';
import { isTroupeError, type NodeId, TroupeError } from '@troupe/protocol';
import { RAFT_DEFAULTS } from '@troupe/raft';
import { makeJoining } from './bootstrap.ts';
import { listening, RaftListener } from './client/listener.ts';
import type { MemberRef } from './client/members.ts';
import type { RaftDefinition } from './define-raft.ts';
import { raftError } from './errors.ts';
import { RaftHandle } from './handle.ts';
import { mustBeMembers, mustBeName } from './member-options.ts';
import { commonOrigin, writeOrigin } from './store/origin.ts';
import { placeOf } from './store/places.ts';

/** In the memory of each member's thread, which ends with it; or in volumes below a directory. */
export type StorageOption = 'memory' | { readonly directory: string };

/** Node names, of which each is the member of that name; or by member, the node that it runs on. */
export type NodesOption = readonly string[] | Readonly<Record<string, string>>;

export interface StartOptions<Command, Query, Result, Answer> {
  readonly machine: RaftDefinition<Command, Query, Result, Answer>;
  readonly nodes: NodesOption;
  readonly storage: StorageOption;
  /** Names the cluster, in the system and in its stores. Default: the definition's name. */
  readonly cluster?: string;
  /**
   * Whether another machine, or other limits, may go on from what is on disk: it applies the log anew, from each member's last log
   * snapshot on. So have all members take one first, and write nothing after that.
   */
  readonly acceptMachine?: boolean;
}

const OPTIONS = ['machine', 'nodes', 'storage', 'cluster', 'acceptMachine'];

/**
 * Starts a cluster. In memory it begins anew; on disk it goes on from stores that `bootstrap` has made, and from nothing else.
 * Where one of the members can't start, none is: the error says so, and which others could be started alone.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_STORE_MISSING, TROUPE_RAFT_FOREIGN_STORE, TROUPE_RAFT_OTHER_MACHINE,
 * TROUPE_RAFT_STORE_DAMAGED, TROUPE_STORAGE_…; as `spawn` does
 */
export async function start<Command, Query, Result, Answer>(
  system: System,
  options: StartOptions<Command, Query, Result, Answer>,
): Promise<RaftHandle<Command, Query, Result, Answer>> {
  const { cluster, placed, members, handleOf } = prepared(system, options, 'raft.start');
  const started = await handleOf();
  try {
    // All are waited for: one that is still being spawned when another fails would be left alive.
    const spawned = await Promise.allSettled([...placed].map(([self, node]) => started.roster.start(self, node)));
    for (const outcome of spawned) if (outcome.status === 'rejected') throw withOption(outcome.reason, cluster);
    const first = await Promise.all(members.map((self) => started.started(self)));
    const statuses = first.flatMap((one) => ('status' in one ? [one.status] : []));
    const failed = first.findIndex((one) => 'error' in one);
    if (failed !== -1)
      throw withOthers(
        (first[failed] as { readonly error: unknown }).error,
        members[failed] as NodeId,
        statuses.map(({ self }) => self),
      );
    started.compare(statuses);
    return started;
  } catch (error) {
    await started.close();
    throw error;
  }
}

/**
 * A handle to a cluster that runs in the system already, by the options that it was started with: a system that goes on from a
 * snapshot has none. The cluster goes on when it is closed.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, also of another machine than the one that runs; TROUPE_RAFT_MEMBER_UNKNOWN where one of
 * the members does not run
 */
export async function attach<Command, Query, Result, Answer>(
  system: System,
  options: StartOptions<Command, Query, Result, Answer>,
): Promise<RaftHandle<Command, Query, Result, Answer>> {
  const { cluster, members, handleOf } = prepared(system, options, 'raft.attach');
  const found = await Promise.all(members.map((id) => system.whereis<MemberRef>(memberName(cluster, id))));
  const missing = members.filter((_, at) => found[at] === undefined);
  if (missing.length > 0)
    throw raftError(
      'TROUPE_RAFT_MEMBER_UNKNOWN',
      `Expected members of a cluster '${cluster}' that run in this system, got ${missing.join(', ')}, which do not. raft.start starts a cluster.`,
      { id: missing[0] },
    );
  const { key } = options.machine.core;
  for (const ref of found)
    if (isRef(ref) && ref.interface.key !== key)
      throw optionInvalid('machine', `what ${ref} runs, ${ref.interface.key}`, key);
  const handle = await handleOf();
  for (const [at, id] of members.entries()) handle.roster.adopt(id, found[at] as MemberRef);
  return handle;
}

/** @throws TROUPE_OPTION_INVALID */
function prepared<Command, Query, Result, Answer>(
  system: System,
  options: StartOptions<Command, Query, Result, Answer>,
  by: string,
) {
  mustBeObject(`what ${by} is given`, options);
  mustHaveOnly(by, options, OPTIONS);
  const { machine, nodes, storage, acceptMachine = false } = options;
  if (machine?.core === undefined) throw optionInvalid('machine', 'what defineRaft has given', machine);
  const { cluster = machine.name } = options;
  mustBeName('cluster', cluster);
  checkStorage(storage);
  if (typeof acceptMachine !== 'boolean') throw optionInvalid('acceptMachine', 'true or false', acceptMachine);
  const mark = { version: machine.version, isAccepted: acceptMachine };
  const placed = placedNodes(nodes);
  const members = [...placed.keys()];
  // Others than the default may mean anything by a path.
  const { openVolume } = machine.settings;
  const given = storage === 'memory' ? null : storage.directory;
  // Now: members are restarted, and join, wherever the process has gone by then.
  const directory = given !== null && openVolume === undefined ? resolve(given) : given;
  const place = (self: NodeId) => (directory === null ? null : placeOf(directory, cluster, self));
  const { thriftyTicks = storage === 'memory' ? RAFT_DEFAULTS.thriftyTicks : machine.thriftyTicksOnDisk } =
    machine.settings.raft ?? {};
  /** Without members yet. */
  const handleOf = async (): Promise<RaftHandle<Command, Query, Result, Answer>> => {
    const origin =
      openVolume === undefined ? await commonOrigin(members.flatMap((self) => place(self) ?? [])) : undefined;
    let handle: RaftHandle<Command, Query, Result, Answer> | undefined;
    const listenerId = listening((event) => handle?.told(event) ?? []);
    const listener = await system.spawn(RaftListener, listenerId, { node: 'main' });
    handle = new RaftHandle<Command, Query, Result, Answer>({
      system,
      name: cluster,
      machineVersion: machine.version,
      listener: listener as never,
      listenerId,
      commandBytesMax: machine.commandBytesMax,
      sessionLifetime: machine.sessionLifetime,
      tickMilliseconds: machine.settings.tickMilliseconds,
      thriftyMilliseconds: thriftyTicks * machine.settings.tickMilliseconds,
      async makeStore(self, joinedAfter) {
        const its = place(self);
        if (its === null) return;
        await makeJoining(its, joinedAfter, openVolume);
        if (origin !== undefined) await writeOrigin(its, origin);
      },
      async startMember(self, node, joinedAfter) {
        const begins = joinedAfter === undefined ? { nodes: members } : { nodes: [], joinedAfter };
        const core = {
          ...machine.settings.raft,
          thriftyTicks,
          self,
          ...begins,
          cluster,
          place: place(self),
          machine: mark,
        };
        const start = { group: cluster, options: core, subscriber: listener as unknown as Ref<never> };
        return (await system.spawn(machine.core, start, {
          node,
          name: memberName(cluster, self),
          // One that fails again and again must not take the system with it.
          backoff: { min: 1_000, max: 30_000, factor: 2, jitter: 0.2 },
        })) as never;
      },
    });
    return handle;
  };
  return { cluster, placed, members, handleOf };
}

/** @throws TROUPE_OPTION_INVALID */
function checkStorage(storage: StorageOption): void {
  if (storage === 'memory') return;
  if (typeof storage !== 'object' || storage === null)
    throw optionInvalid('storage', "'memory' or { directory }", storage);
  mustHaveOnly('storage', storage, ['directory']);
  mustBeName('storage.directory', storage.directory);
}

/** @throws TROUPE_OPTION_INVALID */
function placedNodes(nodes: NodesOption): ReadonlyMap<NodeId, string> {
  if (Array.isArray(nodes)) return new Map(mustBeMembers('nodes', nodes).map((self) => [self, self]));
  if (typeof nodes !== 'object' || nodes === null)
    throw optionInvalid(
      'nodes',
      "names of nodes, ['n1', 'n2'], or the node of each member, { a: 'n1', b: 'n2' }",
      nodes,
    );
  const placed = nodes as Readonly<Record<string, string>>;
  return new Map(mustBeMembers('nodes', Object.keys(placed)).map((self) => [self, placed[self] as string]));
}

/** Members are actors, named after their cluster. */
function withOption(error: unknown, cluster: string): unknown {
  if (!isTroupeError(error, 'TROUPE_NAME_TAKEN')) return error;
  const advice = `A cluster '${cluster}' runs in this system: use its handle, or give this one another name by the option 'cluster'.`;
  return new TroupeError(error.code, `${error.message} ${advice}`, { data: { ...error.data, cluster }, cause: error });
}

/** What is gone for good. Of others, as a store that is in use, or a full disk, nothing is lost: they say what to do. */
const LOST: ReadonlySet<string> = new Set([
  'TROUPE_RAFT_STORE_MISSING',
  'TROUPE_RAFT_STORE_DAMAGED',
  'TROUPE_STORAGE_CORRUPT',
  'TROUPE_STORAGE_TRUNCATED',
]);

/** A cluster goes on without a minority; that it must is for its owner to say. */
function withOthers(error: unknown, failed: NodeId, others: readonly NodeId[]): unknown {
  if (others.length === 0 || !isTroupeError(error) || !LOST.has(error.code)) return error;
  const advice = `Others can start (${others.join(', ')}): if they are a majority, start them alone; then handle.remove ${failed}, and handle.join it anew, with nothing where its store was.`;
  const data = { ...error.data, failed, others };
  return new TroupeError(error.code, `${error.message} ${advice}`, { data, cause: error });
}

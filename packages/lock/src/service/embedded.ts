/** The default backend: a lock table in a Raft group that runs on the system's own threads or processes. */
import { mustHaveOnly, System } from '@troupe/actors';
import { attach as attachGroup, start as startGroup } from '@troupe/raft/service';
import {
  type ClientHost,
  type ClientOwner,
  cachedClient,
  clientHost,
  PLACEMENT_OPTIONS,
  type PlacementOptions,
  pickPlacement,
  type StorageOption,
} from '@troupe/service-kit';
import { serverBackend } from '../index.ts';
import { Locks } from './locks.ts';
import { LockTable } from './machine.ts';
import { checkText, HANDLE_OPTIONS, type LocksOptions, settingsOf } from './options.ts';
import { type LockGroup, RaftServer } from './raft-server.ts';

/** The options of `attach`. */
export interface AttachOptions extends LocksOptions {
  /**
   * The name of the Raft group that stores the locks.
   *
   * @default 'locks'
   */
  readonly name?: string;
}

/** The options of `start`. Without `nodes` or `processes`, the members run on the first three worker nodes. */
export interface StartOptions extends AttachOptions, PlacementOptions {
  /**
   * Where the members keep their logs. A directory is initialized on first use, and keeps locks and tokens across
   * restarts.
   *
   * @default 'memory'
   */
  readonly storage?: StorageOption;
}

const DEFAULT_MEMBERS = 3;

/** The number of handles that each owner has opened. */
const handleCounts = new WeakMap<ClientHost, number>();

/**
 * Starts embedded locks and returns a handle to them. Closing the handle stops the members that it started.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, and the errors of `raft.start`
 * @example
 * ```ts
 * await using system = await createSystem({ nodes: 3 });
 * await using locks = await lock.start(system, { storage: { directory: './locks' } });
 * await using held = await locks.lock('user:7');
 * ```
 */
export async function start(system: System, options: StartOptions = {}): Promise<Locks> {
  mustHaveOnly('lock.start', options, [...HANDLE_OPTIONS, ...PLACEMENT_OPTIONS, 'name', 'storage']);
  const { name, settings } = planOf(clientHost(system), options);
  const { storage = 'memory' } = options;
  const isPlaced = options.nodes !== undefined || options.processes !== undefined;
  const group = await startGroup(system, {
    machine: LockTable,
    cluster: name,
    ...(isPlaced ? {} : { nodes: defaultNodes(system) }),
    ...pickPlacement(options),
    storage: typeof storage === 'object' && storage !== null ? { create: true, ...storage } : storage,
  });
  return open(system, group, settings);
}

/**
 * Returns a handle to embedded locks that are already running.
 *
 * In an actor, pass its `ctx`, and call `attach` in each handler: the same options return the same handle. The handle
 * closes when the actor stops or restarts, and locks that it still holds then expire after their TTL.
 *
 * @throws (rejects) TROUPE_OPTION_INVALID, or TROUPE_RAFT_MEMBER_UNKNOWN if the locks have not been started
 * @example
 * ```ts
 * const locks = await lock.attach(ctx);
 * await using held = await locks.lock(`user:${userId}`, { signal: ctx.signal });
 * ```
 */
export async function attach(owner: ClientOwner, options: AttachOptions = {}): Promise<Locks> {
  mustHaveOnly('lock.attach', options, [...HANDLE_OPTIONS, 'name']);
  const host = clientHost(owner);
  const plan = planOf(host, options);
  const openHandle = async (onClose?: () => void): Promise<Locks> =>
    open(owner, await attachGroup(owner, { machine: LockTable, cluster: plan.name }), plan.settings, onClose);
  return await (owner instanceof System
    ? openHandle()
    : cachedClient(host, `lock ${JSON.stringify(plan)}`, openHandle));
}

function planOf(host: ClientHost, options: AttachOptions): { name: string; settings: Required<LocksOptions> } {
  const { name = 'locks' } = options;
  checkText('name', name);
  return { name, settings: settingsOf(options, [host.process, host.node].filter(Boolean).join('/')) };
}

/** Two members tolerate no more failures than one, so a system with fewer than three workers gets one member. */
function defaultNodes({ nodes }: System): readonly string[] {
  return nodes.length > DEFAULT_MEMBERS ? nodes.slice(1, 1 + DEFAULT_MEMBERS) : nodes.slice(0, 1);
}

function open(owner: ClientOwner, group: LockGroup, settings: Required<LocksOptions>, onClose = (): void => {}): Locks {
  const host = clientHost(owner);
  const connection = {
    // A proposal times out first, so that its error becomes the cause of TROUPE_LOCK_UNAVAILABLE.
    backend: serverBackend(new RaftServer(group, settings.requestTimeout / 2)),
    scheduler: host,
    wallClock: () => host.wall(),
    async close(): Promise<void> {
      onClose();
      subscription[Symbol.dispose]();
      // The handles of an actor share one Raft handle, which closes with the actor.
      if (owner instanceof System) await group.close();
    },
  };
  const locks = new Locks(connection, settings, handleId(owner));
  const subscription = group.onClose(() => locks.stop());
  return locks;
}

/** The random part separates processes. The other parts keep ids unique in a simulation, where draws may all be 0. */
function handleId(owner: ClientOwner): string {
  const host = clientHost(owner);
  const count = (handleCounts.get(host) ?? 0) + 1;
  handleCounts.set(host, count);
  const numbers = [count, Math.floor(host.now()), host.choose('lock handle', 2 ** 30)];
  return `${host.owner instanceof System ? '' : host.owner.self}${numbers.map((number) => `.${number.toString(36)}`).join('')}`;
}

/** Starts and stops the members of this process, and gives them new stores. */
import { dirname } from 'node:path';
import type { CoreProtocol, GroupShape, OwnedRef } from '@troupe/actors';
import { isTroupeError, type NodeId } from '@troupe/protocol';
import type { Volume } from '@troupe/storage';
import { unwrapRejection } from '../ask-member.ts';
import type { ClientHost } from '../client-host.ts';
import { restoredOptions } from '../restored-service.ts';
import { locationOf, type StoreLocation } from '../volumes/location.ts';
import type { Volumes } from '../volumes/volumes.ts';
import { BootstrappedStores } from './bootstrapped-stores.ts';
import { spawnMember } from './member-actors.ts';
import { type MembersPlan, mayJoin } from './members-plan.ts';
import { mustBePlaceable, type Placement, type StorageOption } from './placement.ts';
import type { PreparedGroup } from './prepare-group.ts';
import type { RecordKeeper } from './record-keeper.ts';
import { finishReplacement, replaceStore } from './replace-store.ts';

/** @internal The contents of the store of a member that joins. */
export interface NewStore {
  fill(volume: Volume): Promise<void>;
  /** Adds files to the store, which is not at its final path yet. */
  addFiles?(location: StoreLocation): Promise<void>;
}

/** How long a member may take to load its store. @units milliseconds */
const LOAD = { timeout: 60_000 } as const;

/** Whether an error reports a store that is missing, damaged or an older copy. */
export const isLostStore = (error: unknown, { errors }: Volumes): boolean =>
  ([errors.missing, 'TROUPE_GROUP_STORE_OUTDATED', 'TROUPE_STORAGE_CORRUPT', 'TROUPE_STORAGE_TRUNCATED'] as const).some(
    (code) => isTroupeError(error, code),
  );

/**
 * @internal Returns the members that this process runs, after finishing their interrupted replacements. A process that has
 * been added runs its member, although `processes` may still be the founding list.
 */
export async function placeStoredMembers(
  host: ClientHost,
  listed: Placement,
  storage: StorageOption,
  group: string,
  node: string = host.node,
): Promise<Placement> {
  if (storage === 'memory') return listed;
  const self = host.process as NodeId;
  const locate = (id: NodeId): StoreLocation => locationOf(storage.directory, group, id);
  for (const id of listed.isClustered ? [self] : listed.members) await finishReplacement(host.disk, locate(id));
  if (!listed.isClustered || listed.local.size > 0) return listed;
  return (await host.disk.exists(locate(self).path)) ? { ...listed, local: new Map([[self, node]]) } : listed;
}

/** @internal A launcher without the types of its protocol. */
export interface AnyLauncher extends Omit<MemberLauncher<never>, 'running' | 'start' | 'rebuild'> {
  readonly running: ReadonlyMap<NodeId, unknown>;
}

/** @internal */
export class MemberLauncher<S extends GroupShape> implements AsyncDisposable {
  readonly record: RecordKeeper;
  readonly bootstrapped: BootstrappedStores | undefined;
  readonly #host: ClientHost;
  readonly #plan: MembersPlan<S>;
  readonly #prepared: PreparedGroup;
  readonly #running = new Map<NodeId, OwnedRef<CoreProtocol<S>>>();
  /** A member that is replaced stays on its thread. */
  readonly #nodes: Map<NodeId, string>;

  constructor(host: ClientHost, plan: MembersPlan<S>, prepared: PreparedGroup) {
    this.record = prepared.record;
    this.bootstrapped = plan.isUnused && new BootstrappedStores(host, plan, prepared, plan.isUnused);
    this.#host = host;
    this.#plan = plan;
    this.#prepared = prepared;
    this.#nodes = new Map(plan.placement.local);
  }

  /** The members that this process has started. */
  get running(): ReadonlyMap<NodeId, OwnedRef<CoreProtocol<S>>> {
    return this.#running;
  }

  locate(self: NodeId): StoreLocation | null {
    return this.#prepared.locate(self);
  }

  /** @throws TROUPE_OPTION_INVALID for a mistyped thread or name */
  canStart(self: NodeId, node: string | undefined): boolean {
    if (this.#plan.placement.isClustered && self !== this.#host.process) return false;
    mustBePlaceable(this.#host, self, this.#nodeOf(self, node));
    this.locate(self);
    return true;
  }

  /** Whether the member has been started, and the group's record has not rejected it since. */
  isRunning(self: NodeId): boolean {
    return this.running.has(self) && this.record.rejectionOf(self) === undefined;
  }

  /** Spawns a member, and waits until it has loaded its store. A member that fails to load it stays until `stop`. */
  async start(self: NodeId): Promise<OwnedRef<CoreProtocol<S>>> {
    const [host, plan, { record }] = [this.#host, this.#plan, this];
    const { protocol, group, placement, subscriber, positionOf } = plan;
    record.mustMatch(self);
    const location = this.locate(self);
    if (location !== null) await this.bootstrapped?.admit(location);
    // A member that is spawned without its store logs an error, although it is about to get one.
    if (
      (plan.refill || mayJoin(plan)) &&
      location &&
      !(await host.disk.volumesIn(dirname(location.path))).includes(self)
    )
      await plan.volumes.on(host.disk).use(location, undefined, () => {});
    const options = await plan.optionsOf(self, location);
    const publicOptions = plan.publicOptionsOf?.(options);
    const start = {
      group,
      options,
      ...(publicOptions && { publicOptions }),
      ...(subscriber && { subscriber }),
      ...(plan.holdsPrivateKeys && host.process !== undefined && { holdsPrivateKeys: true as const }),
      ...(await record.holdPeers(self)),
    };
    const where = { protocol, node: this.#nodeOf(self, undefined), isClustered: placement.isClustered };
    const ref = await spawnMember(host, plan.definition, start, where);
    this.#running.set(self, ref);
    await host
      .detached(() => plan.whenLoaded(ref, LOAD))
      .catch((error: unknown) => Promise.reject(unwrapRejection(error)));
    if (plan.record === undefined) return ref;
    const position = positionOf && (async () => await positionOf(ref));
    await record.started(self, { stop: async () => await ref[Symbol.asyncDispose](), position });
    record.mustMatch(self);
    return ref;
  }

  /** Starts a member on its store, if it has a usable one. */
  async resume(self: NodeId, node: string | undefined): Promise<void> {
    const location = this.locate(self);
    if (this.running.has(self)) return;
    if (location === null) {
      if (restoredOptions(this.#host.owner, this.#plan.group, self) !== undefined) await this.#launch(self, node);
      return;
    }
    await finishReplacement(this.#host.disk, location);
    if (!(await this.#host.disk.exists(location.path))) return;
    await this.record.check([self]);
    await this.#launch(self, node).catch((error: unknown) => {
      if (!isLostStore(error, this.#plan.volumes)) throw error;
    });
  }

  /** Starts a stopped member on a new store. Its former store is moved to `.replaced`. */
  async join(self: NodeId, node: string | undefined, store: NewStore): Promise<void> {
    const location = this.locate(self);
    if (location === null) {
      await this.record.mustAdmit();
      await this.#prepared.joined(self);
    } else
      await replaceStore(this.#host, this.#prepared, this.#plan.volumes, location, store.fill, async (next) => {
        await store.addFiles?.(next);
        await this.record.supersedeWith(next);
      });
    await this.#launch(self, node);
  }

  /** Restarts a member on a new store. It runs on its old one until `fill` has finished. */
  async rebuild(self: NodeId, fill: NewStore['fill']): Promise<OwnedRef<CoreProtocol<S>>> {
    const location = this.locate(self) as StoreLocation;
    await replaceStore(this.#host, this.#prepared, this.#plan.volumes, location, async (volume) => {
      await fill(volume);
      await this.stop(self);
    });
    return await this.start(self);
  }

  async stop(self: NodeId): Promise<void> {
    const ref = this.running.get(self);
    await this.record.stopped(self);
    await ref?.[Symbol.asyncDispose]();
    this.#running.delete(self);
  }

  /** Members stop concurrently. Otherwise the remaining ones would elect a new leader. */
  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map((ref) => ref[Symbol.asyncDispose]()));
  }

  async #launch(self: NodeId, node: string | undefined): Promise<void> {
    this.#nodes.set(self, this.#nodeOf(self, node));
    try {
      await this.start(self);
    } catch (error) {
      await this.stop(self);
      throw error;
    }
  }

  #nodeOf(self: NodeId, node: string | undefined): string {
    return node ?? this.#nodes.get(self) ?? (this.#plan.placement.isClustered ? this.#host.node : self);
  }
}

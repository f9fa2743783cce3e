/** Starts and stops the members of this process while their group runs. Paxos and PBFT change their members with it. */
import { isTroupeError, type NodeId } from '@troupe/protocol';
import type { Volume } from '@troupe/storage';
import type { ClientHost } from '../client-host.ts';
import { restoredOptions } from '../restored-service.ts';
import { locationOf, type StoreLocation } from '../volumes/location.ts';
import type { Volumes } from '../volumes/volumes.ts';
import { mustBePlaceable, type Placement, type StorageOption } from './placement.ts';
import type { GroupPlan, PreparedGroup } from './prepare-group.ts';
import type { RecordKeeper } from './record-keeper.ts';
import { finishReplacement, replaceStore } from './replace-store.ts';

/** @internal The contents of the store of a member that joins. */
export interface NewStore {
  fill(volume: Volume): Promise<void>;
  /** Adds files to the store, which is not at its final path yet. */
  addFiles?(location: StoreLocation): Promise<void>;
}

/** @internal */
export interface StartedActors<R> {
  readonly running: Map<NodeId, R>;
  start(self: NodeId, node: string): Promise<unknown>;
}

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

/** @internal */
export class MemberLauncher<R extends AsyncDisposable = AsyncDisposable> {
  /** The members that this process has started. */
  readonly running: ReadonlyMap<NodeId, R>;
  readonly record: RecordKeeper;
  readonly #host: ClientHost;
  readonly #plan: GroupPlan;
  readonly #prepared: PreparedGroup;
  readonly #actors: StartedActors<R>;
  /** A member that is replaced stays on its thread. */
  readonly #nodes: Map<NodeId, string>;

  constructor(host: ClientHost, plan: GroupPlan, prepared: PreparedGroup, actors: StartedActors<R>) {
    this.running = actors.running;
    this.record = prepared.record;
    this.#host = host;
    this.#plan = plan;
    this.#prepared = prepared;
    this.#actors = actors;
    this.#nodes = new Map(plan.placement.local);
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

  async stop(self: NodeId): Promise<void> {
    const ref = this.running.get(self);
    await this.record.stopped(self);
    await ref?.[Symbol.asyncDispose]();
    this.#actors.running.delete(self);
  }

  async #launch(self: NodeId, node: string | undefined): Promise<void> {
    this.#nodes.set(self, this.#nodeOf(self, node));
    try {
      await this.#actors.start(self, this.#nodeOf(self, node));
    } catch (error) {
      await this.stop(self);
      throw error;
    }
  }

  #nodeOf(self: NodeId, node: string | undefined): string {
    return node ?? this.#nodes.get(self) ?? (this.#plan.placement.isClustered ? this.#host.node : self);
  }
}
